package mutant

// Planted says whether this program was compiled with the bugs in it. Build replaces the
// value.
const Planted = false
