"""The console at scale: pages, searches, tails and a lost node."""
