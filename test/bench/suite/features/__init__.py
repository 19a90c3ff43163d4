"""The sections that measure one feature each. They run only when they are named."""
