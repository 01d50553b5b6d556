"""Shows the rows of both suites: in the terminal, as JSON, and as a page with its CSV file and plot."""
