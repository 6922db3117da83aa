package quota

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/strandline-db/strandline/wal/clock"
)

// TestQuotas: who has used up a limit waits until time has made up for it, and nobody else does.
func TestQuotas(t *testing.T) {
	clk, reg := clock.NewManual(time.Unix(1e9, 0)), prometheus.NewRegistry()
	q, err := New(reg, clk)
	if err != nil {
		t.Fatal(err)
	}
	ann := &Caller{ID: [32]byte{1}, Name: "ann", Limits: Limits{Requests: 2, Samples: 100, Reads: 1}}
	bob := &Caller{ID: [32]byte{2}, Name: "bob", Limits: ann.Limits}
	free := &Caller{ID: [32]byte{3}}
	begin := func(c *Caller, reads bool, want string) func(int) {
		t.Helper()
		if over := q.Over(c, reads); over != want {
			t.Fatalf("%s: over %q, want %q", c.Name, over, want)
		}
		done, over := q.Begin(c, reads)
		if over != want {
			t.Fatalf("%s: began with %q, want %q", c.Name, over, want)
		}
		return done
	}
	done := begin(ann, true, "")
	begin(ann, true, Reads)
	begin(bob, true, "")(0)
	done(0)
	begin(ann, true, "")(0)

	begin(ann, false, "")(2500) // what has come is stored, however much
	begin(ann, false, Samples)
	begin(ann, true, "")(0)
	clk.Advance(15 * time.Second)
	begin(ann, false, Samples)
	clk.Advance(time.Second)
	begin(ann, false, "")(0)

	for range 19 {
		begin(ann, true, "")(0)
	}
	begin(ann, true, Requests)
	begin(ann, false, Requests)
	clk.Advance(time.Second)
	begin(ann, true, "")(0)
	for range 100 {
		begin(free, false, "")(1e9)
	}
	if err := testutil.GatherAndCompare(reg, strings.NewReader(`
# HELP strandline_quota_refused_total Total number of requests rejected because a user or token exceeded its quota.
# TYPE strandline_quota_refused_total counter
strandline_quota_refused_total{limit="max-reads",name="ann"} 1
strandline_quota_refused_total{limit="max-requests",name="ann"} 2
strandline_quota_refused_total{limit="max-samples",name="ann"} 2
# HELP strandline_quota_used_ratio Fraction of its quota that a user or token is using; requests are rejected at 1.
# TYPE strandline_quota_used_ratio gauge
strandline_quota_used_ratio{limit="max-reads",name="ann"} 0
strandline_quota_used_ratio{limit="max-reads",name="bob"} 0
strandline_quota_used_ratio{limit="max-requests",name="ann"} 0.95
strandline_quota_used_ratio{limit="max-requests",name="bob"} 0
strandline_quota_used_ratio{limit="max-samples",name="ann"} 0.8
strandline_quota_used_ratio{limit="max-samples",name="bob"} 0
`)); err != nil {
		t.Error(err)
	}
}

// TestSteadyUse: one who stays just below a limit is seen to be near it.
func TestSteadyUse(t *testing.T) {
	var b bucket
	for second := range int64(600) {
		b.take(90)
		b.refill(time.Unix(1+second, 0), 100)
	}
	if used := b.used(100); used < 0.88 || used > 0.92 {
		t.Errorf("90 a second of 100 are told as %.2f", used)
	}
}

func TestIdleAccountsAreEvicted(t *testing.T) {
	clk := clock.NewManual(time.Unix(1e9, 0))
	q, err := New(nil, clk)
	if err != nil {
		t.Fatal(err)
	}
	begin := func(name string, reads bool) func(int) {
		done, _ := q.Begin(&Caller{ID: sha256.Sum256([]byte(name)), Name: name, Limits: Limits{Samples: 1}}, reads)
		return done
	}
	begin("idle", false)(100)
	begin("in debt", false)(1e6)
	begin("reading", true)
	clk.Advance(50 * time.Minute)
	begin("recent", false)(1)
	q.accounts() // Collecting metrics is not a use.
	clk.Advance(50 * time.Minute)
	begin("new", false)(1)
	q.Begin(q.Tenant("without limits"), false)

	var names []string
	for _, a := range q.accounts() {
		names = append(names, a.Name)
	}
	if slices.Sort(names); !slices.Equal(names, []string{"in debt", "new", "reading", "recent"}) {
		t.Errorf("the accounts are %q", names)
	}
}
