package simd

// Windows are the samples of a series and the window of each step. Times are in milliseconds.
type Windows struct {
	T      []int64
	V      []float64
	Lo, Hi []int32
	// Before is empty if each sample represents only itself. Otherwise, it has the number of samples that are represented
	// by those before each index, and by all.
	Before []int64

	// Window i ends at First + i*Step. Its samples must be less than Width before that, and not later.
	First, Step, Width int64
}

// maxWidth limits the durations to those that the assembly can convert to floats.
const maxWidth = 1 << 51

// computable returns how many of the first n windows the assembly can compute.
func (w *Windows) computable(n int) int {
	complete := len(w.V) > 0 && len(w.T) >= len(w.V) && len(w.Lo) >= n && len(w.Hi) >= n
	counted := len(w.Before) == 0 || len(w.Before) > len(w.V)
	if !useFor(n) || !complete || !counted || w.Width >= maxWidth {
		return 0
	}
	return n - n%lanes
}

// Extrapolate computes rate, increase or delta for the first n windows, and ignores counter resets. A counter is not
// extrapolated to below zero. The results are divided by seconds, unless that is 0.
func Extrapolate(out []float64, w *Windows, counter bool, seconds float64) (n int) {
	if seconds == 0 {
		seconds = 1
	}

	n = w.computable(len(out))
	if n > 0 {
		extrapolate(out[:n], w, counter, seconds)
	}
	return n
}

// LastTwo computes irate, or idelta if rate is false, for the first n windows.
func LastTwo(out []float64, w *Windows, rate bool) (n int) {
	n = w.computable(len(out))
	if n > 0 {
		lastTwo(out[:n], w, rate)
	}
	return n
}
