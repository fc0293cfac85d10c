"""Creates stored programs and views, which cannot be renamed into another schema."""
