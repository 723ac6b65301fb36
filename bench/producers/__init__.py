"""Hundreds of producers that send one record in each request, from a program in C."""
