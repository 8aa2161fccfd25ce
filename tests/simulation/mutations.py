"""What the simulation's command still imports."""
