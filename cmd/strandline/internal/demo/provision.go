package demo

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/clock"
)

// files has the dashboard, the rules and the SLO of the shop.
//
//go:embed files
var files embed.FS

const backfillPollInterval = 50 * time.Millisecond

// loadSettings returns the settings of the server. They include the SLO only after installSLO.
func (s *server) loadSettings(addr string, o *Options) (*config.Config, error) {
	flags := map[string]string{
		"data":       filepath.Join(s.dir, "data"),
		"dashboards": filepath.Join(s.dir, "files", "dashboards"),
		"rule-files": filepath.Join(s.dir, "files", "rules", "shop.yml"),
		"listen":     addr,
		"insecure":   strconv.FormatBool(o.Insecure),
		"hosts":      strings.Join(o.Hosts, ","),
		"shards":     "1",
		"log-level":  "warn",
		// The server's own metrics have no history and react to each click, so they would appear as changes.
		"self-scrape-interval": "0s",
	}

	var text []byte
	if s.hasSLO.Load() {
		var err error
		if text, err = files.ReadFile("files/strandline.yml"); err != nil {
			return nil, err
		}
	}

	c, err := config.Load(text, flags)
	if err != nil {
		return nil, err
	}

	// The web UI reads this from /api/v1/status/flags, and then states that the data is generated.
	return c.WithValues(map[string]string{"demo": "true"}), nil
}

// installSLO starts the SLO. The history must be complete, or its rules would record results from a part of it.
func (s *server) installSLO(ctx context.Context) error {
	s.hasSLO.Store(true)

	reload := client.Request{Method: http.MethodPost, Path: "/-/reload"}
	return s.api.Read(ctx, reload, func(*http.Response) error { return nil })
}

// backfill evaluates the recording rules and the SLO from start to end.
func (s *server) backfill(ctx context.Context, start, end time.Time) error {
	for _, request := range []rules.BackfillRequest{{SLO: "checkout"}, {Group: "shop-recording"}} {
		request.Start = start
		request.End = end
		if err := s.runBackfill(ctx, request); err != nil {
			return fmt.Errorf("backfilling %s: %w", cmp.Or(request.SLO, request.Group), err)
		}
	}
	return nil
}

func (s *server) runBackfill(ctx context.Context, request rules.BackfillRequest) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	response, err := s.api.Call(ctx, client.Request{Method: http.MethodPost, Path: rules.BackfillPath, Header: header, Body: body})
	if err != nil {
		return err
	}

	var status rules.Backfill
	if err := json.Unmarshal(response.Data, &status); err != nil {
		return err
	}
	for status.State == rules.BackfillRunning {
		if !clock.Sleep(ctx, clock.Real{}, backfillPollInterval) {
			return ctx.Err()
		}
		if err := s.api.Get(ctx, rules.BackfillPath+"/"+status.ID, nil, &status); err != nil {
			return err
		}
	}

	if status.State != rules.BackfillSucceeded {
		return errors.New(cmp.Or(status.Error, strings.Join(status.Warnings, "; "), status.State))
	}
	return nil
}
