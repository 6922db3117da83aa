package archtest

import (
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	ourModule     = "github.com/strandline-db/strandline/"
	promqlPackage = "github.com/prometheus/prometheus/promql."
)

// fusedOperation is an instruction in the test binary.
type fusedOperation struct{ mnemonic, position string }

// fusedOperations returns the fused multiply-adds of the running binary by function, which includes inlined code.
func fusedOperations(t *testing.T) map[string][]fusedOperation {
	path, err := os.Executable()
	require.NoError(t, err)
	file, err := elf.Open(path)
	require.NoError(t, err)
	defer file.Close()

	text := file.Section(".text")
	code, err := text.Data()
	require.NoError(t, err)
	lines, err := file.Section(".gopclntab").Data()
	require.NoError(t, err)
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	require.NoError(t, err)

	// These are the class "Floating-point data-processing (3 source)" of A64. Bits 21 and 15 select the signs.
	mnemonics := [2][2]string{{"FMADD", "FMSUB"}, {"FNMADD", "FNMSUB"}}
	found := map[string][]fusedOperation{}
	for offset := 0; offset+4 <= len(code); offset += 4 {
		word := binary.LittleEndian.Uint32(code[offset:])
		if word>>24 != 0x1f {
			continue
		}
		if source, line, fn := table.PCToLine(text.Addr + uint64(offset)); fn != nil {
			operation := fusedOperation{mnemonic: mnemonics[word>>21&1][word>>15&1], position: fmt.Sprintf("%s:%d", source, line)}
			found[fn.Name] = append(found[fn.Name], operation)
		}
	}
	return found
}

// kinds returns the distinct mnemonics of the operations.
func kinds(operations []fusedOperation) []string {
	var list []string
	for _, o := range operations {
		list = append(list, o.mnemonic)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

//tier:arm64
func TestFusedOperationsMatchPrometheus(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "arm64" {
		t.Skip("this test reads its own machine code; run make test-arm64")
	}
	found := fusedOperations(t)

	counterparts := map[string]string{
		"query/internal/exec.addToVariance":             "(*evaluator).aggregation",
		"query/internal/exec.interpolated":              "quantile",
		"query/internal/exec.(*line).compute":           "funcPredictLinear",
		"query/internal/exec.(*evaluation).round.func1": "funcRound.func1",
	}
	for ours, theirs := range counterparts {
		require.NotEmpty(t, found[promqlPackage+theirs], "%s no longer has a fused operation", theirs)
		assert.Equal(t, kinds(found[promqlPackage+theirs]), kinds(found[ourModule+ours]), "%s must round like %s", ours, theirs)
		delete(found, promqlPackage+theirs)
		delete(found, ourModule+ours)
	}

	// Strandline calls these functions of Prometheus, and has no code of its own for them.
	shared := []string{"BucketQuantile", "HistogramQuantile", "HistogramFraction", "funcDoubleExponentialSmoothing", "funcIntegral"}
	// These estimate costs and delays, which are not part of any result.
	estimates := []string{"query/internal/footprint.", "query/internal/syntax.", "wal.(*groupCommit)."}

	for name, operations := range found {
		if theirs, ok := strings.CutPrefix(name, promqlPackage); ok {
			assert.Contains(t, shared, theirs, "Prometheus has a fused operation that package exec may need too: %v", operations)
		}

		ours, ok := strings.CutPrefix(name, ourModule)
		isEstimate := slices.ContainsFunc(estimates, func(prefix string) bool { return strings.HasPrefix(ours, prefix) })
		if ok && !isEstimate {
			t.Errorf("%s has fused operations; convert the product with float64(): %v", ours, operations)
		}
	}
}
