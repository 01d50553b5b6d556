"""Tests of VECTOR fields."""
