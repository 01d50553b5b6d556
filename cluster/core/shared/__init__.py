"""Agreement on the users, directives and functions that members share. See docs/internals/shared-state.md."""
