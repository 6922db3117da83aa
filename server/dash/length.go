package dash

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
)

const (
	week = 7 * 24 * time.Hour
	// meanMonth is the mean length of a month in the Gregorian calendar.
	meanMonth = 2_629_746 * time.Second
	// maxMonths keeps a length within the range of time.Duration.
	maxMonths = 290 * 12
)

// length is a duration, or a number of calendar months.
type length struct {
	duration time.Duration // the mean, if months is set
	months   int
}

// parseLength reads months such as 3M, years such as 1y, or a duration.
func parseLength(args *fasthttp.Args, name string, def length) (length, error) {
	text := string(args.Peek(name))
	if text == "" {
		return def, nil
	}

	if months := monthsOf(text); months > 0 {
		return length{duration: time.Duration(months) * meanMonth, months: months}, nil
	}
	d, err := parseDuration(name, text, "30s, 1h, 7d or 1M")
	return length{duration: d}, err
}

// monthsOf returns the number of months in a text such as 3M or 1y, or 0 if it has another form.
func monthsOf(text string) int {
	for suffix, months := range map[string]int{"M": 1, "y": 12} {
		digits, found := strings.CutSuffix(text, suffix)
		n, err := strconv.Atoi(digits)
		if found && err == nil && n > 0 && n <= maxMonths/months {
			return n * months
		}
	}
	return 0
}

// parseDuration reads 90s, 5m, 1h30m, 7d or seconds. The minimum is a millisecond. The error has the given examples.
func parseDuration(name, text, examples string) (time.Duration, error) {
	var d time.Duration
	if p, err := prommodel.ParseDuration(text); err == nil {
		d = time.Duration(p)
	} else if s, err := strconv.ParseFloat(text, 64); err == nil && s > 0 && s < math.MaxInt64/1e9 {
		d = time.Duration(s * 1e9)
	} else {
		return 0, api.BadParam(name, fmt.Errorf("%q is not a duration such as %s", text, examples))
	}

	d = d.Truncate(time.Millisecond)
	if d <= 0 {
		return 0, api.BadParam(name, errors.New("must be at least 1ms"))
	}
	return d, nil
}

// windowsIn returns the number of windows of length l in a period that ends at a time.
func (l length) windowsIn(period length, end time.Time) int64 {
	switch {
	case l.months > 0 && period.months > 0:
		return int64(period.months / l.months)
	case l.months > 0: // 30d, 90d and 365d stand for whole months.
		return int64(math.Round(float64(period.duration)/float64(meanMonth))) / int64(l.months)
	case period.months > 0:
		return int64(monthsBefore(end, period.months) / l.duration)
	}
	return int64(period.duration / l.duration)
}

// monthsBefore returns the time from the same day some months earlier, or from the last day of that month, to the day of end.
func monthsBefore(end time.Time, months int) time.Duration {
	year, month, day := end.Date()
	earlier := month - time.Month(months)
	lastDay := time.Date(year, earlier+1, 0, 0, 0, 0, 0, time.UTC).Day()

	start := time.Date(year, earlier, min(day, lastDay), 0, 0, 0, 0, time.UTC)
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Sub(start)
}
