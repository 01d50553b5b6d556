"""The archiver. `Recorder` decides, and reaches nodes, storage and clocks only through `Outside`."""
