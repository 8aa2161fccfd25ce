"""Handles what other components report between actions: containers, agents, demands and retained states."""
