# The CRAQ of this release, and of the next two, holds.
holds craq 100
