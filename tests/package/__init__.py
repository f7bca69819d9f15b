"""What applies to all parts: public names, both backends, imports, threads and greenlets."""
