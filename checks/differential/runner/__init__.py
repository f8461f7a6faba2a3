"""Takes the programs of two sides through the same histories on a live cluster, and compares what a user would see."""
