"""The wire format of Starling's cluster bus, which is not compatible with Redis's.

- To add a feature: Add a bit to `ALL_CAPABILITIES`, and keep the old behavior for members without it.
- To add a message: Add a class in `messages.py`, and a `Layout` with an unused number in `codec.py`.
- To add a field: Give it a default and append it to the layout's `added` fields, which are written only if
  one differs from its default. A nested record cannot grow, so list its new field there as `record.field`.
- To add a kind of fact: Give it an unused number in `FACT_KINDS` and a `Layout`.
"""
