"""The steps of an action: admission, recording and verification. `drift` starts a reconcile between actions."""
