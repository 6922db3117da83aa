package main

import (
	"fmt"
	"math"
	"testing"
	"time"
)

func TestRequestsAreAlignedAsInGrafana(t *testing.T) {
	end := time.Date(2026, 3, 10, 14, 41, 0, 0, time.UTC).UnixMilli()
	s := historyShape{expr: "rate(x[$__rate_interval]) / max_over_time(x[$__interval])"}
	for i, want := range []string{
		"rate(x[2h30s]) / max_over_time(x[2h]) 14:00:00 2h0m0s",
		"rate(x[2h30s]) / max_over_time(x[2h]) 13:00:00 2h0m0s",
		"rate(x[1h58m19s]) / max_over_time(x[1h57m49s]) 14:40:43 1h57m49s",
	} {
		r := s.request(end, quarter, alignments()[i])
		if got := fmt.Sprintf("%s %s %v", r.expr, r.end.UTC().Format(time.TimeOnly), r.step); got != want {
			t.Errorf("%s: got %s, want %s", alignments()[i].name, got, want)
		}
	}
}

func TestRoughlyEqual(t *testing.T) {
	result := func(points int, v float64) map[point]float64 {
		r := map[point]float64{}
		for i := range points {
			r[point{"x", fmt.Sprint(i)}] = v
		}
		return r
	}
	for _, c := range []struct {
		name      string
		got, want map[point]float64
		equal     bool
	}{
		{"close", result(99, 101), result(100, 100), true},
		{"empty", nil, nil, false},
		{"missing points", result(90, 100), result(100, 100), false},
		{"extra points", result(100, 100), result(90, 100), false},
		{"wrong values", result(100, 105), result(100, 100), false},
		{"NaN", result(100, math.NaN()), result(100, 100), false},
	} {
		if err := roughlyEqual(c.got, c.want); (err == nil) != c.equal {
			t.Errorf("%s: got %v, want equal = %v", c.name, err, c.equal)
		}
	}
}
