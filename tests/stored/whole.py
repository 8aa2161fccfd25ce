"""Whether today's reading has all that a release stored."""


def losses(then, now, path=""):
    """The values of the JSON `then` that `now` lacks or has changed. `now` may have more keys."""
    if isinstance(then, dict) and isinstance(now, dict):
        return [loss for key in then for loss in losses(then[key], now.get(key), f"{path}.{key}")]
    if isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        return [loss for at, one in enumerate(then) for loss in losses(one, now[at], f"{path}[{at}]")]
    return [] if then is None or then == now else [f"{path} was {then!r}, and is {now!r}"]


def without(document, *keys):
    """A JSON document without these keys, at any depth."""
    if isinstance(document, dict):
        return {key: without(one, *keys) for key, one in document.items() if key not in keys}
    return [without(one, *keys) for one in document] if isinstance(document, list) else document


def plain(model):
    return model.model_dump(mode="json")
