package main

import (
	"fmt"
	"testing"
)

func TestMedianDifference(t *testing.T) {
	result := func(from, to int, v float64) map[point]float64 {
		r := map[point]float64{}
		for i := from; i < to; i++ {
			r[point{"x", fmt.Sprint(i)}] = v
		}
		return r
	}
	if got, err := medianDifference(result(5, 100, 105), result(0, 100, 100), 0.1); got != 0.05 || err != nil {
		t.Errorf("got %v, %v, want 0.05", got, err)
	}
	for name, got := range map[string]map[point]float64{
		"empty": nil, "missing points": result(20, 100, 100), "extra points": result(0, 120, 100), "wrong values": result(0, 100, 120),
	} {
		if _, err := medianDifference(got, result(0, 100, 100), 0.1); err == nil {
			t.Errorf("%s: the results were accepted", name)
		}
	}
}
