"""Tests of grpcio in programs."""
