"""The rules of the protocol that matter most, each taken out in turn."""
