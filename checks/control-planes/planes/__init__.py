"""Runs the same replicas and checks on other stores, proxies and aggregated servers, beside client-go."""
