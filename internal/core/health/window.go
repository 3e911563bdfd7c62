package health

const (
	// windowRounds is the number of rounds that a window remembers.
	windowRounds = 30
	// A fault that comes and goes is a finding after repeatsMin times, until it has stayed away for
	// quietRounds.
	repeatsMin  = 3
	quietRounds = 12
)

// window has a value for each of the last rounds, the newest first.
type window[T ~int64] [windowRounds]T

func (w *window[T]) push(v T) {
	copy(w[1:], w[:])
	w[0] = v
}

func (w *window[T]) sum() (sum T) {
	for _, v := range w {
		sum += v
	}
	return sum
}

// repeats counts the rounds with a value of least or more. It is 0 if none of them is recent.
func (w *window[T]) repeats(least T) (count int) {
	for age, v := range w {
		if v >= least && (count > 0 || age < quietRounds) {
			count++
		}
	}
	return count
}
