-- Only nodes of 0.3.0, which have level 19, and later ones may be members. This fails while an older one is.
DELETE FROM admitted_level WHERE level < 19;
