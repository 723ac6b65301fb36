"""Screenshots of the console on a real cluster under load."""
