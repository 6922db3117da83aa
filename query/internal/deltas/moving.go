package deltas

import "github.com/strandline-db/strandline/shard/model/temporality"

// HasMovingStart reports whether floats that are recorded as cumulative restart twice in a row while their value rises. Their
// sender probably advances the start timestamp as if they were deltas, so each total counts as an increase.
// If the result is false, it is also false for any part of the samples.
func HasMovingStart(t, st []int64, v []float64) bool {
	previous := -1 // the index of the last such restart
	for i := 1; i < len(st); i++ {
		risesWithNewStart := st[i] != st[i-1] && v[i] > v[i-1] && temporality.Of(st[i]) == temporality.Cumulative
		if !risesWithNewStart || !IsReset(temporality.Start(st[i-1]), t[i-1], temporality.Start(st[i]), t[i]) {
			continue
		}

		if previous == i-1 {
			return true
		}
		previous = i
	}
	return false
}
