# The register of this release holds for 500 seeds, and its planted bug is found.
exits 0 register
prints ' 2 passed'
