"""`starling sim autopilot`: whole-node histories of clusters that found, repair and reshape themselves."""
