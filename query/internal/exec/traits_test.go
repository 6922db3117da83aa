package exec

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/internal/functions"
)

// TestKernelsFitTraits checks that each function has the kernels that its traits require.
func TestKernelsFitTraits(t *testing.T) {
	for name, signature := range parser.Functions {
		f := functions.Of(name)
		if f.Need != 0 || f.Has(functions.IgnoresValues|functions.Counter) {
			require.NotNil(t, rangeFunctions[name], "%s needs a kernel in rangeFunctions", name)
		}
		if f.Has(functions.Elementwise) && len(signature.ArgTypes) == 1 || valueFunctions[name] != nil {
			require.True(t, f.Has(functions.Elementwise) && valueFunctions[name] != nil, "%s must be Elementwise and in valueFunctions", name)
		}
		if rangeFunctions[name] != nil || valueFunctions[name] != nil {
			require.Len(t, signature.ArgTypes, 1, "the kernel of %s would ignore its other arguments; see kernelOf", name)
		}
		if slices.Contains(signature.ArgTypes, parser.ValueTypeMatrix) && !f.Has(functions.PrometheusOnly) {
			hasKernel := newHistogramFunction(name, time.Minute, posrange.PositionRange{}, usage{}) != nil
			require.Equal(t, f.Has(functions.ReturnsHistograms), hasKernel, "the kernel of %s in newHistogramFunction", name)
		}
	}
}
