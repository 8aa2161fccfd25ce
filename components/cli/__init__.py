"""Where console scripts enter the command line, which is `components.tools.cli`."""
