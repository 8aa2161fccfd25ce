# The static checks of .ci/run, with the tools that compose/test installs into .venv.
repos:
  - repo: local
    hooks:
      - { id: lint, name: lint, entry: .venv/bin/ruff check --force-exclude, language: system, types: [python] }
      - { id: format, name: format, entry: .venv/bin/ruff format --force-exclude, language: system, types: [python] }
      - { id: types, name: types, entry: .venv/bin/mypy, language: system, types: [python], pass_filenames: false }
      - { id: layers, name: layers, entry: .venv/bin/lint-imports, language: system, types: [python], pass_filenames: false }
