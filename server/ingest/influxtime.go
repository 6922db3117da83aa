package ingest

import (
	"fmt"
	"strings"
	"time"
)

// autoPrecision selects the unit of each timestamp from its magnitude, as InfluxDB 3 does: it is the
// largest of s, ms, us and ns in which the timestamp is less than autoSeconds (the year 2128).
const (
	autoPrecision time.Duration = -1
	autoSeconds   int64         = 5e9
)

// ParsePrecision returns the unit of timestamps for a value of InfluxDB's precision parameter.
// The empty string means nanoseconds.
func ParsePrecision(name string) (time.Duration, error) {
	switch strings.ToLower(name) {
	case "", "ns", "n", "nanosecond":
		return time.Nanosecond, nil
	case "us", "u", "µ", "microsecond":
		return time.Microsecond, nil
	case "ms", "millisecond":
		return time.Millisecond, nil
	case "s", "second":
		return time.Second, nil
	case "m":
		return time.Minute, nil
	case "h":
		return time.Hour, nil
	}
	return 0, fmt.Errorf("%w: precision: expected ns, us, ms, s, m or h, got %.100q", ErrMalformed, name)
}

// precisionName is the inverse of ParsePrecision.
func precisionName(unit time.Duration) string {
	switch unit {
	case time.Microsecond:
		return "us"
	case time.Minute:
		return "m"
	case time.Hour:
		return "h"
	}
	return strings.TrimPrefix(unit.String(), "1")
}

// LikelyPrecision returns the unit, from seconds to nanoseconds, in which the timestamp n is between
// 2005 and one year from now. It returns false if there is no such unit.
func LikelyPrecision(n int64) (time.Duration, bool) { return plausibleTimes().precision(n) }

// secondsRange is a range of Unix times in seconds.
type secondsRange struct{ from, to int64 }

// plausibleTimes returns the range in which real timestamps are expected. It is narrow enough that in
// any other unit, the same numbers are in January 1970 or thousands of years in the future.
func plausibleTimes() secondsRange {
	return secondsRange{time.Date(2005, 1, 1, 0, 0, 0, 0, time.UTC).Unix(), time.Now().AddDate(1, 0, 0).Unix()}
}

func (r secondsRange) precision(n int64) (time.Duration, bool) {
	for unit := time.Second; unit > 0; unit, n = unit/1000, n/1000 {
		if r.from <= n && n <= r.to {
			return unit, true
		}
	}
	return 0, false
}

// toMilliseconds converts the timestamp n from unit. It rejects a timestamp that is plausible only in
// another unit. Without a retention limit, such points would be stored in 1970, where most of them
// would fall into the same millisecond and overwrite each other.
func toMilliseconds(n int64, unit time.Duration, plausible secondsRange) (int64, error) {
	if likely, ok := plausible.precision(n); ok && likely != unit {
		return 0, fmt.Errorf("timestamp %d has the wrong precision: expected %s, but it looks like %s; set the precision to %[3]s",
			n, precisionName(unit), precisionName(likely))
	}
	ms, factor := n, int64(unit/time.Millisecond)
	if factor == 0 {
		ms, factor = n/int64(time.Millisecond/unit), 1
	}
	if ms > farthest/factor || ms < -farthest/factor {
		return 0, fmt.Errorf("timestamp %d is out of range: check that its precision is %s", n, precisionName(unit))
	}
	return ms * factor, nil
}
