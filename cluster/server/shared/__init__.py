"""What command handlers need to read and change the users, directives and libraries that a cluster shares."""
