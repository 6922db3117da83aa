package collect_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// roomReporter stands in for an engine.DB. It reports the label room of the series that it receives.
type roomReporter chan string

func (r roomReporter) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	for _, s := range b.Series {
		if room := model.KeyValue(s.Key, "room"); len(room) > 0 {
			select {
			case r <- string(room):
			default:
			}
		}
	}
	return model.AppendResult{}, nil
}

// This example scrapes one target.
func Example() {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `temperature{room="kitchen"} 21.5`)
	}))
	defer exporter.Close()
	dir, err := os.MkdirTemp("", "collect")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "prometheus.yml")
	jobs := fmt.Sprintf("scrape_configs: [{job_name: home, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]", exporter.Listener.Addr())
	if err := os.WriteFile(file, []byte(jobs), 0o600); err != nil {
		log.Fatal(err)
	}

	settings, err := config.Load(nil, map[string]string{"data": dir, "config.file": file})
	if err != nil {
		log.Fatal(err)
	}
	loaded, err := collect.Load(settings)
	if err != nil {
		log.Fatal(err)
	}
	rooms := make(roomReporter, 1)
	writes, err := ingest.New(rooms, nil)
	if err != nil {
		log.Fatal(err)
	}
	collector, err := collect.Start(collect.Options{Settings: settings, Ingest: writes})
	if err != nil {
		log.Fatal(err)
	}
	defer collector.Close()
	collector.Reload(loaded, collect.Rules{}) // Call Load and Reload again after the file has changed.

	fmt.Println(collector.Scraper().Pools(), <-rooms)
	// Output: [home] kitchen
}
