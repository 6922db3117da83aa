package writeoutcome

import "time"

const (
	// period is the time within which several rejections count as one.
	period = 10 * time.Second
	// reportAfter is the number of periods with rejections after which any sender is reported.
	reportAfter = 10
	// Fewer periods suffice for a sender that is unlikely to be a person with curl. Behind a load balancer, each node receives
	// only some of its requests.
	reportAutomatedAfter = 3
	minDuration          = (reportAfter - 1) * period

	// A streak ends after quietFactor times the mean interval between its periods, within these bounds. A load balancer
	// spreads the requests of a sender over the nodes, so the intervals vary.
	quietFactor = 5
	minQuiet    = 2 * time.Minute
	maxQuiet    = 15 * time.Minute
)

// streak is a sequence of requests of one sender that had the same outcome. The sender's other requests do not end it,
// because several programs can share a credential name and an address.
type streak struct {
	first, last time.Time // the beginnings of the first and the latest period
	periods     int
	requests    int

	// These describe the latest request.
	userAgent   string
	isAutomated bool
}

// add records a request. It starts a new streak if the previous one has ended.
func (s *streak) add(now time.Time, userAgent string, isAutomated bool) {
	if s.hasEnded(now) {
		*s = streak{first: now}
	}

	if s.periods == 0 || now.Sub(s.last) >= period {
		s.periods++
		s.last = now
	}
	s.requests++
	s.userAgent = userAgent
	s.isAutomated = isAutomated
}

// isLasting reports whether the streak is long enough to be reported.
func (s *streak) isLasting() bool {
	if s.isAutomated {
		return s.periods >= reportAutomatedAfter && s.last.Sub(s.first) >= minDuration
	}
	return s.periods >= reportAfter
}

// hasEnded reports whether the sender has been quiet for much longer than usual. The zero value has ended.
func (s *streak) hasEnded(now time.Time) bool {
	quiet := maxQuiet
	if s.periods > 1 {
		meanInterval := s.last.Sub(s.first) / time.Duration(s.periods-1)
		quiet = min(max(quietFactor*meanInterval, minQuiet), maxQuiet)
	}
	return now.Sub(s.last) > quiet
}
