package notation

import "strings"

// Fold normalizes a name by lowering its case and removing word separators.
func Fold(name string) string {
	return strings.ToLower(strings.Map(func(r rune) rune {
		if r == '-' || r == '_' || r == ' ' || r == '.' {
			return -1
		}
		return r
	}, name))
}

// Nearest returns the closest match for a misspelled name, or "" if none is close. The
// first wins a tie.
func Nearest(name string, names []string) string {
	name = Fold(name)
	best, least := "", max(1, len(name)/4)
	for _, candidate := range names {
		folded := Fold(candidate)
		if folded == name {
			return candidate
		}
		if d := distance(name, folded); d <= least && d < len(folded) {
			if best == "" || d < least {
				best = candidate
			}
			least = d
		}
	}
	return best
}

// distance returns the edit distance between a and b, counting insertions, deletions,
// substitutions and adjacent transpositions (optimal string alignment).
func distance(a, b string) int {
	var before, row []int
	next := make([]int, len(b)+1)
	for j := range next {
		next[j] = j
	}
	for i := range len(a) {
		before, row = row, next
		next = make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			replaced := row[j]
			if a[i] != b[j] {
				replaced++
			}
			next[j+1] = min(replaced, row[j+1]+1, next[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
	}
	return next[len(b)]
}
