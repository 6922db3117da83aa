package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// maxGrowth is the target for the cost per unit of work at ten times the size, relative to the usual size.
const maxGrowth = 1.3

// breadthResult has the CPU time per operation of one feature at one size.
type breadthResult struct {
	feature
	size int
	cpu  []time.Duration // in the order of the servers; 0 if a server lacks the feature
}

// ratio returns the CPU time of the first server relative to that of the cheaper peer, or 0 if no peer has the feature.
func (r *breadthRun) ratio(result breadthResult) (ratio float64) {
	for i, cpu := range result.cpu {
		if cpu > 0 && product(r.specs[i]) != strandlineName {
			ratio = max(ratio, float64(result.cpu[0])/float64(cpu))
		}
	}
	return ratio
}

// growth returns the first server's CPU time per unit of work, relative to that at the usual size.
func (r *breadthRun) growth(result breadthResult) float64 {
	usual := r.results[slices.IndexFunc(r.results, func(other breadthResult) bool { return other.name == result.name })]

	growth := float64(result.cpu[0]) / float64(usual.cpu[0])
	if result.constantWork {
		return growth
	}
	return growth / float64(result.size)
}

// report writes a summary, and then all rows with the worst ratio first.
func (r *breadthRun) report(out *report) error {
	if len(r.results) == 0 {
		return errors.New("--rows selects no row")
	}

	out.begin("CPU time of every feature, compared with the peers")
	out.printf("\n%s", breadthMethod)
	r.summarize(out)

	columns := []string{"Feature", "Size"}
	for _, spec := range r.specs {
		columns = append(columns, spec.Name)
	}
	out.table(append(columns, "Ratio", "Target", "Growth")...)

	worstFirst := func(a, b breadthResult) int { return cmp.Compare(r.ratio(b), r.ratio(a)) }
	for _, result := range slices.SortedStableFunc(slices.Values(r.results), worstFirst) {
		cells := []string{fmt.Sprint(result.size)}
		for _, cpu := range result.cpu {
			cells = append(cells, positive(float64(cpu)/float64(time.Microsecond), "%.0f"))
		}
		cells = append(cells, positive(r.ratio(result), "%.2f"), fmt.Sprint(result.target), "-")
		if result.size > 1 {
			cells[len(cells)-1] = fmt.Sprintf("%.2f", r.growth(result))
		}
		out.result(result.name, "%s", strings.Join(cells, " | "))
	}
	return nil
}

const breadthMethod = `Each figure is the CPU time of the server process per operation, in microseconds, and the median of several rounds.
The ratio is to the cheaper peer that has the feature. Growth is Strandline's cost per unit of work at size 10, relative
to size 1. The section "Every feature" in bench/doc.go describes the workloads.
`

func (r *breadthRun) summarize(out *report) {
	var logRatios float64
	var compared, aboveTarget, large, aboveGrowth int
	for _, result := range r.results {
		ratio := r.ratio(result)
		if ratio > 0 {
			compared++
			logRatios += math.Log(ratio)
		}
		if ratio > result.target {
			aboveTarget++
		}
		if result.size > 1 {
			large++
		}
		if result.size > 1 && r.growth(result) > maxGrowth {
			aboveGrowth++
		}
	}

	out.table("Measurement", "Result")
	out.result("Geometric mean of the ratios", "%s", positive(math.Exp(logRatios/float64(compared)), "%.2f"))
	out.result("Rows above their target", "%d of %d", aboveTarget, compared)
	out.result(fmt.Sprint("Rows with a growth above ", maxGrowth), "%d of %d", aboveGrowth, large)
}

// positive formats a figure, or returns a dash if there is none.
func positive(figure float64, format string) string {
	if figure > 0 {
		return fmt.Sprintf(format, figure)
	}
	return "-"
}
