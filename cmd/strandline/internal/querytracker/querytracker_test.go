package querytracker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query"
)

func TestLogsQueriesAfterCrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queries.active")
	var log strings.Builder
	open := func() *Tracker {
		log.Reset()
		tracker, err := Open(path, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		return tracker
	}
	crashed, at := open(), time.Unix(3600, 0)
	for range 2 * slots {
		crashed.Track(query.ActiveQuery{Expr: strings.Repeat("finished", 500)})()
	}
	crashed.Track(query.ActiveQuery{Expr: "a\t+ b", Source: query.SourceRule, Client: "rules", Rule: "job:a", Since: at, Start: at, End: at})
	crashed.Track(query.ActiveQuery{Expr: strings.Repeat("x", 5000), Source: query.SourceQuery, Client: "ann", Since: at, Start: at, End: at.Add(time.Hour)})

	open()
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 || !strings.HasSuffix(lines[0], `kind=rule client=rules rule=job:a since=1970-01-01T01:00:00Z range=0s query="a\t+ b"`) ||
		!strings.Contains(lines[1], `kind=query client=ann rule="" since=1970-01-01T01:00:00Z range=1h0m0s query=xxx`) {
		t.Errorf("got the log:\n%s", &log)
	}

	tracker := open()
	if log.Len() > 0 {
		t.Errorf("the queries were logged again:\n%s", &log)
	}
	var done func()
	for range slots + 1 {
		done = tracker.Track(query.ActiveQuery{Expr: "up"})
	}
	if err := tracker.Close(); err != nil {
		t.Fatal(err)
	}
	done()
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the file remains after Close: %v", err)
	}
}
