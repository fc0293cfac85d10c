"""Presents a stored snapshot in a changed form: with a corrected catalog, or converted for the other
product.
"""
