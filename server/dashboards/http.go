package dashboards

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model"
)

// storeTimeout is how long a change may take to be stored.
const storeTimeout = 15 * time.Second

// syncTimeout is how long a read waits for the changes of other nodes.
const syncTimeout = 2 * time.Second

// Imported is a dashboard that was opened, and what of another product's could not be taken over.
type Imported struct {
	ID        string     `json:"id"` // a proposal; empty: its file has none
	Dashboard *Dashboard `json:"dashboard"`
	Notes     []Note     `json:"notes"` // what could not be taken over
}

// Note is something that an import could not take over, or that another product shows otherwise.
type Note struct {
	Panel string `json:"panel,omitempty"` // the titles of the affected panels; empty if the note is about the whole dashboard
	Text  string `json:"text"`
}

type listResponse struct {
	Dashboards []entry `json:"dashboards"`
}

type getResponse struct {
	Dashboard *Dashboard `json:"dashboard"`
	ID        string     `json:"id"`
	Source    string     `json:"source"`
	Version   string     `json:"version"`
	Team      string     `json:"team,omitempty"`   // that has stored it
	Shared    bool       `json:"shared,omitempty"` // with all teams
}

type changeResponse struct {
	ID      string `json:"id"`
	Version string `json:"version,omitempty"` // empty after a deletion
}

// forTeam returns a handler that calls serve with the dashboards of the request's team.
func (s *Service) forTeam(serve func(*teamService, *fasthttp.RequestCtx) error) fasthttp.RequestHandler {
	return handler(s.forRequest, serve)
}

// handler returns a handler that calls serve with the service that find returns, unless find has rejected the request.
func handler(find func(*fasthttp.RequestCtx) *teamService, serve func(*teamService, *fasthttp.RequestCtx) error) fasthttp.RequestHandler {
	return func(rc *fasthttp.RequestCtx) {
		team := find(rc)
		if team == nil {
			return
		}
		err := serve(team, rc)
		if errors.Is(err, errSharing) {
			httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		} else if err != nil {
			api.Fail(rc, kind(err))
		}
	}
}

func (s *teamService) serveList(rc *fasthttp.RequestCtx) error {
	allTeams, err := routing.Params{Request: rc}.Bool("all_teams")
	if err != nil {
		return err
	}
	list, err := s.list()
	if allTeams {
		list = append(list, s.ofOtherTeams(rc)...)
	}
	if list == nil {
		list = []entry{}
	}
	succeed(rc, listResponse{list}, err)
	return nil
}

// catchUp lets a client behind a load balancer read a dashboard that it has just saved on another node.
func (s *Service) catchUp() {
	ctx, cancel := context.WithTimeout(context.Background(), syncTimeout)
	defer cancel()
	_ = s.o.Node.SyncMetadata(ctx) // Dashboards must also open without a quorum.
}

func (s *teamService) serveGet(rc *fasthttp.RequestCtx) error {
	e, err := s.find(routing.PathValue(rc))
	if err != nil {
		return err
	}
	format, err := formatOf(rc)
	if err != nil {
		return err
	}
	if format == "yaml" && e.text != nil { // with its faults, to be mended
		answerFile(rc, "application/yaml", e.ID+".yaml", e.text)
		return nil
	}
	if e.Error != "" {
		return errors.New(e.Error)
	}
	d, err := Parse("", e.text)
	if err != nil {
		return err
	}
	if format == "grafana" {
		return s.answerGrafana(rc, e.ID, d)
	}
	succeed(rc, getResponse{d, e.ID, e.Source, e.Version, e.Team, e.Shared}, nil)
	return nil
}

// formatOf returns the format in which a dashboard is wanted.
func formatOf(rc *fasthttp.RequestCtx) (string, error) {
	formats := []string{"json", "yaml", "grafana"}
	format := string(rc.QueryArgs().Peek("format"))
	if format != "" && !slices.Contains(formats, format) {
		return "", fmt.Errorf("%w %.60q: use one of %s", ErrFormat, format, strings.Join(formats, ", "))
	}
	return format, nil
}

func answerFile(rc *fasthttp.RequestCtx, kind, name string, text []byte) {
	rc.SetContentType(kind)
	rc.Response.Header.Set("Content-Disposition", `attachment; filename="`+name+`"`)
	rc.Response.Header.Set("X-Content-Type-Options", "nosniff")
	rc.SetBody(text)
}

func (s *Service) answerGrafana(rc *fasthttp.RequestCtx, id string, d *Dashboard) error {
	text, notes, err := s.o.Export(id, d)
	if err != nil {
		return err
	}
	warn(rc, notes)
	answerFile(rc, "application/json", cmp.Or(id, "dashboard")+".json", text)
	return nil
}

// maxWarnings bounds the headers of an answer, which proxies do too.
const maxWarnings = 20

// warn puts notes beside a file, a header each.
func warn(rc *fasthttp.RequestCtx, notes []Note) {
	for i, n := range notes {
		text := strings.TrimPrefix(n.Panel+": "+n.Text, ": ")
		if i == maxWarnings {
			text = fmt.Sprintf("%d more: run `strandline dashboard export` to list all", len(notes)-i)
		}
		rc.Response.Header.Add("Warning", "299 - "+strconv.QuoteToASCII(text[:min(len(text), 200)]))
		if i == maxWarnings {
			return
		}
	}
}

func (s *teamService) servePut(rc *fasthttp.RequestCtx) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	id := routing.PathValue(rc)
	shared, err := s.requestedSharing(rc, id)
	if err != nil {
		return err
	}
	version, err := s.saveAndShare(ctx, id, string(rc.QueryArgs().Peek("version")), rc.PostBody(), shared)
	if err != nil {
		return err
	}
	succeed(rc, changeResponse{id, version}, nil)
	return nil
}

func (s *teamService) serveDelete(rc *fasthttp.RequestCtx) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	id := routing.PathValue(rc)
	if err := s.remove(ctx, id, string(rc.QueryArgs().Peek("version"))); err != nil {
		return err
	}
	succeed(rc, changeResponse{ID: id}, nil)
	return nil
}

// serveImport reads a file that somebody opens: one of this format, or another product's.
func (s *Service) serveImport(rc *fasthttp.RequestCtx) error {
	format, err := formatOf(rc)
	if err != nil {
		return err
	}
	body := rc.PostBody()
	out := &Imported{Notes: []Note{}}
	if out.Dashboard, err = Parse("", body); err != nil {
		foreign, fault := s.o.Import(body)
		if fault != nil && json.Valid(body) {
			return fault
		}
		if fault != nil {
			return err
		}
		out = foreign
	}
	switch format {
	case "yaml":
		text, err := Marshal(out.Dashboard)
		if err != nil {
			return err
		}
		answerFile(rc, "application/yaml", "dashboard.yaml", text)
		return nil
	case "grafana":
		return s.answerGrafana(rc, "", out.Dashboard)
	}
	succeed(rc, out, nil)
	return nil
}

// succeed answers with data; warning tells what is missing from it.
func succeed(rc *fasthttp.RequestCtx, data any, warning error) {
	answer := map[string]any{"status": "success", "data": data}
	if warning != nil {
		answer["warnings"] = []string{warning.Error()}
	}
	httpjson.Write(rc, fasthttp.StatusOK, answer)
}

// kind gives an error that of the API's.
func kind(err error) error {
	for _, k := range []struct {
		is   error
		kind query.Kind
	}{
		{ErrBadDashboard, query.BadData}, {ErrBadID, query.BadData}, {ErrFormat, query.BadData}, {ErrNotFound, query.NotFound}, {errNoVersion, query.NotFound},
		{ErrChanged, query.Conflict}, {ErrExists, query.Conflict}, {ErrFile, query.Conflict}, {ErrShipped, query.Conflict},
		{model.ErrReadOnly, query.Unavailable},
	} {
		if errors.Is(err, k.is) {
			return &query.Error{Kind: k.kind, Err: err}
		}
	}
	return err
}
