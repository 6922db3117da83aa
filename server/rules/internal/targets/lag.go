package targets

import "time"

// lag learns how late the samples of a target usually arrive, from the age of its latest sample at each read. That age
// varies by one interval while the lag is steady. It keeps growing in a pause, and falls while the sender catches up.
type lag struct {
	usual time.Duration // zero until it is known
	known bool

	// The ages of all reads since steadySince were between these two.
	steadySince    time.Time
	minAge, maxAge time.Duration
}

// observe adds a read, and reports whether it has made a longer lag the usual one. A steady age varies by at most
// tolerance. A sender that was more prompt before must be steady for the grace period, because it may still catch up.
func (l *lag) observe(now time.Time, age, tolerance, grace time.Duration) (raised bool) {
	l.minAge = min(l.minAge, age)
	l.maxAge = max(l.maxAge, age)
	if l.steadySince.IsZero() || l.maxAge-l.minAge > tolerance {
		l.steadySince = now
		l.minAge = age
		l.maxAge = age
	}

	required := 2 * tolerance // It exceeds the time for which the age seems steady in a pause.
	if l.known {
		required = max(required, grace)
	}
	l.usual = min(l.usual, age)
	if now.Sub(l.steadySince) < required {
		return false
	}

	raised = l.minAge > l.usual
	l.usual = l.minAge
	l.known = true
	l.steadySince = time.Time{} // Otherwise, the minimum would never rise.
	return raised
}
