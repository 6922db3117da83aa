package budget_test

import (
	"crypto/sha256"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestRegexpBytesIsRealistic(t *testing.T) {
	list := func(suffix string) string {
		var hosts []string
		for i := range 3000 {
			hosts = append(hosts, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i)))[:12]+suffix)
		}
		return strings.Join(hosts, "|")
	}
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, pattern := range []string{
		list(""), list(`\.example\.com:9100`), list(".*"), "(?i)" + list(""), strings.Repeat("[a-z]{1000}", 14), `\w{900}`,
		"(abcdefghij){1000}", "x{0,1000}", `\pL{100}`, strings.Repeat(`\pL`, 100), "[a-p][a-p]" + strings.Repeat("x", 5000),
	} {
		before := heap()
		m := labels.MustNewMatcher(labels.MatchRegexp, "a", pattern)
		used, charged := heap()-before, budget.RegexpBytes(pattern)
		runtime.KeepAlive(m)
		if 2*used > 3*charged || charged > 3*used {
			t.Errorf("%.30s uses %d bytes and is charged %d", pattern, used, charged)
		}
	}
}

func TestReserveParse(t *testing.T) {
	_, read := budget.New(budget.Options{Bytes: 4 << 20}).Hold(t.Context(), budget.Request{})
	defer read.Close()
	_, err := read.ReserveParse(1<<20 + 1)
	require.ErrorIs(t, err, model.ErrLimit)
	require.True(t, budget.Exhausted(err))
	shrink, err := read.ReserveParse(1 << 20)
	require.NoError(t, err)
	require.EqualValues(t, 3<<20, read.Bytes())
	shrink()
	require.EqualValues(t, 1<<20, read.Bytes())
}
