"""What idle schedules cost, and how long flows take."""
