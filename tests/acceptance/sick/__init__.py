"""Three real nodes of which one is sick: the faults, and the loads that run through them."""
