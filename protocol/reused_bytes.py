"""Only the compiled build can overwrite a bytes object, so this has nothing. See reused_bytes.pyx."""
