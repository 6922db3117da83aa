package functions

import (
	"maps"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

func TestTableHasAllFunctions(t *testing.T) {
	require.Equal(t, slices.Sorted(maps.Keys(Signatures())), slices.Sorted(maps.Keys(table)),
		"follow query/internal/functions/README.md")
}

// TestTraitsFitSignatures checks the assumptions about arguments that the users of each trait make.
func TestTraitsFitSignatures(t *testing.T) {
	const ofRanges = KeepsName | Counter | Deltas | ChecksCounter | Increments | SortsWindow | Sums | Differences | FitsLine | IndividualSamples | IgnoresValues
	for name, signature := range Signatures() {
		f, args := Of(name), signature.ArgTypes
		if f.Has(ofRanges) || f.Need != 0 {
			require.Contains(t, args, parser.ValueTypeMatrix, "%s has a trait of range functions", name)
		}
		if f.Has(Elementwise | KeepsOrder | Relabels) {
			require.Equal(t, parser.ValueTypeVector, args[0], name)
		}
		if f.Has(Deltas) {
			require.True(t, f.Has(Counter), name)
			require.Len(t, args, 1, name)
		}
		if f.Has(Elementwise) {
			require.True(t, f.Has(PerSeries), name)
		}
		if f.Has(PerSeries) {
			require.Equal(t, parser.ValueTypeVector, signature.ReturnType, name)
			require.False(t, f.Has(Relabels|Absent|ReadsBuckets|SelectsSeries|Sorts), "%s does not work per series", name)
		}
	}
}
