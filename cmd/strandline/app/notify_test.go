package app

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/collect"
)

func problemTexts(problems []condition.Problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, p.Text())
	}
	return texts
}

func TestEveryCauseOfTheCollectorHasACondition(t *testing.T) {
	var problems collect.Problems
	var causes []string
	for field, value := range reflect.ValueOf(&problems).Elem().Fields() {
		value.Set(reflect.ValueOf([]api.Notification{{Text: field.Name}}))
		causes = append(causes, field.Name)
	}
	require.ElementsMatch(t, causes, problemTexts(collectorProblems(problems)))
}

// alertLog is an Alertmanager that keeps the bodies of its requests, and returns them for a GET request.
func alertLog(t *testing.T) *fixture {
	var mu sync.Mutex
	var received bytes.Buffer
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodGet {
			_, _ = w.Write(received.Bytes())
			return
		}
		_, _ = received.ReadFrom(r.Body)
	}))
	t.Cleanup(server.Close)
	return &fixture{t: t, url: server.URL}
}

//tier:long
func TestEachSideConfirmsItsRetention(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.write("old 1 %d", time.Now().AddDate(0, 0, -100).UnixMilli())
	b.await("/api/v1/export?start=0&match[]=old", "old")

	const condition = `strandline_condition_active{condition="StrandlineRetentionReductionPending"} `
	for _, side := range []*standbySide{a, b} {
		require.NoError(t, side.stop())
		side.flags["retention"] = "30d"
		side.start()
	}

	for _, side := range []*standbySide{a, b} {
		side.await("/api/v1/notifications", "run `strandline retention confirm`")
		side.await("/metrics", condition+"1")
		side.await("/api/v1/export?start=0&match[]=old", "old")

		var seen struct{ Data engine.RetentionReduction }
		require.NoError(t, json.Unmarshal([]byte(side.must(http.StatusOK, http.MethodPost, admin.ConfirmRetentionPath, "")), &seen))
		side.must(http.StatusBadRequest, http.MethodPost, admin.ConfirmRetentionPath+"?id=other", "")
		side.must(http.StatusOK, http.MethodPost, admin.ConfirmRetentionPath+"?id="+seen.Data.ID, "")

		require.NotContains(t, side.must(http.StatusOK, http.MethodGet, "/api/v1/export?start=0&match[]=old", ""), "old")
		side.await("/metrics", condition+"0")
	}
}

//tier:long
func TestStandbyPagesForItsOwnRetention(t *testing.T) {
	t.Parallel()
	alerts := alertLog(t)
	file := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(file, []byte(fixtureRules), 0o600))
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.write("old 1 %d", time.Now().AddDate(0, 0, -100).UnixMilli())
	b.await("/api/v1/export?start=0&match[]=old", "old")
	require.NoError(t, b.stop())

	b.flags["retention"] = "6m"
	b.flags["self-alerts"] = "true"
	b.flags["alertmanagers"] = alerts.url
	b.flags["rule-files"] = file
	b.start()
	alerts.await("/", `{"alertname":"StrandlineRetentionReductionPending","job":"strandline","severity":"critical","side":"standby"}`)
	_, received := alerts.request(http.MethodGet, "/", "")
	require.NotContains(t, received, "Always", "a standby must not send the alerts of users")
}
