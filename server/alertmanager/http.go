package alertmanager

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/singleflight"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const maxSilenceSize = 64 << 10 // bytes of a request body

// SilenceAPI serves /api/v1/silences and /api/v1/alert_delivery by calling the Alertmanagers of a Sender. It stores
// nothing and is safe for concurrent use.
type SilenceAPI struct {
	// Alerts, if set before the first request, returns the labels of all pending and firing alerts. They are
	// needed to match silences that have a regex, and all silences if alerts are relabeled.
	Alerts func() []labels.Labels

	sender         *Sender
	externalLabels func() labels.Labels
	listing        singleflight.Group // concurrent readers share one request per Alertmanager
}

// NewSilenceAPI returns a SilenceAPI. externalLabels returns the labels that are added to alerts
// before they are sent, which silences can also match.
func NewSilenceAPI(s *Sender, externalLabels func() labels.Labels) *SilenceAPI {
	return &SilenceAPI{sender: s, externalLabels: externalLabels}
}

type silenceList struct {
	Alertmanagers  []silenceSource `json:"alertmanagers"`
	ExternalLabels labels.Labels   `json:"externalLabels"`
}

type changedSilences struct {
	IDs     []string `json:"ids"`
	Warning string   `json:"warning,omitempty"`
}

func (a *SilenceAPI) list(rc *fasthttp.RequestCtx) {
	all, _, _ := a.listing.Do("", func() (any, error) { return a.sender.silences(sync.OnceValue(a.activeAlerts)), nil })
	sources := a.filterSilences(rc, all.([]silenceSource))
	limitAlerts(sources, budget.Of(api.Context(context.Background(), rc)))
	succeed(rc, fasthttp.StatusOK, silenceList{sources, a.externalLabels()})
}

// ownedBy returns a function that reports whether a request can expire a silence that it sees.
func (a *SilenceAPI) ownedBy(request context.Context) func(silence) bool {
	team := auth.Of(request).Team
	owned := auth.OwnedBy(request)
	isOwned := a.withinScope(owned)
	return func(one silence) bool {
		return owned == nil || one.isOfTeam(team) || !one.isOfOtherTeam(team) && isOwned(one)
	}
}

func (a *SilenceAPI) create(rc *fasthttp.RequestCtx) {
	one, err := parseSilence(rc.PostBody(), auth.Of(rc).Name, a.sender.o.Clock.Now())
	if err == nil && !a.withinScope(auth.SilencedBy(rc))(one) {
		err = errOutsideScope
	}
	value, isRestricted := auth.Of(rc).ResultLabel()
	var warning string
	if isRestricted && !slices.ContainsFunc(one.Matchers, func(m matcher) bool { return m.Name == auth.TeamLabel && m.Value != "" }) {
		isShared := !a.withinScope(auth.OwnedBy(rc))(one)
		one.added = []matcher{teamMatcher(value, isShared)}
		if isShared {
			warning = sharedWarning
		}
	}
	if err == nil && len(a.sender.targets()) == 0 {
		err = errors.New("no Alertmanager is configured; add one to the alertmanagers setting or to config.file")
	}
	if err != nil {
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", "invalid silence: "+err.Error())
		return
	}
	ids, errs := a.sender.createSilence(one, sync.OnceValue(a.activeAlerts))
	a.listing.Forget("")
	switch err := errors.Join(errs...); {
	case err == nil:
		succeed(rc, fasthttp.StatusCreated, changedSilences{IDs: ids, Warning: warning})
	case len(ids) == 0 && !slices.ContainsFunc(errs, func(err error) bool { return !errors.As(err, new(rejectedError)) }):
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", "invalid silence: "+err.Error())
	case len(ids) == 0 && errors.Is(err, errUnconfirmed):
		httpjson.Error(rc, fasthttp.StatusBadGateway, "unavailable", err.Error())
	case len(ids) == 0:
		httpjson.Error(rc, fasthttp.StatusBadGateway, "unavailable", "failed to create the silence: "+err.Error())
	default:
		httpjson.Error(rc, fasthttp.StatusBadGateway, "unavailable", "the silence was created in only some Alertmanagers: "+err.Error())
	}
}

func (a *SilenceAPI) expire(rc *fasthttp.RequestCtx) {
	id := routing.PathValue(rc)
	err := a.sender.expireSilence(id, a.withinScope(scope.Of(rc)), a.ownedBy(rc))
	a.listing.Forget("")
	switch {
	case err == nil:
		succeed(rc, fasthttp.StatusOK, changedSilences{IDs: []string{id}})
	case errors.Is(err, errNotOwned):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
	case errors.Is(err, errNoSilence):
		httpjson.Error(rc, fasthttp.StatusNotFound, "not_found", err.Error())
	default:
		httpjson.Error(rc, fasthttp.StatusBadGateway, "unavailable", "failed to expire the silence: "+err.Error())
	}
}

// parseSilence decodes a request for a silence that starts at startsAt, by default now. A non-empty user replaces createdBy.
func parseSilence(body []byte, user string, now time.Time) (silence, error) {
	if len(body) > maxSilenceSize {
		return silence{}, fmt.Errorf("the request body must not exceed %d KiB", maxSilenceSize>>10)
	}
	var req struct {
		Labels             map[string]string
		Matchers           []matcher
		StartsAt           time.Time
		Duration           model.Duration
		CreatedBy, Comment string
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	req.StartsAt = now
	err := d.Decode(&req)
	req.CreatedBy = cmp.Or(user, req.CreatedBy)
	if err != nil {
		return silence{}, err
	}
	matchers, err := requestedMatchers(req.Labels, req.Matchers)
	switch {
	case err != nil:
		return silence{}, err
	case req.Duration <= 0:
		return silence{}, errors.New("duration must be positive, such as 2h")
	case !req.StartsAt.Add(time.Duration(req.Duration)).After(now):
		return silence{}, errors.New("the silence must end in the future")
	case strings.TrimSpace(req.CreatedBy) == "" || strings.TrimSpace(req.Comment) == "":
		return silence{}, errors.New("createdBy and comment are required")
	}
	return silence{Matchers: matchers, StartsAt: req.StartsAt, EndsAt: req.StartsAt.Add(time.Duration(req.Duration)), CreatedBy: req.CreatedBy, Comment: req.Comment}, nil
}

func succeed(rc *fasthttp.RequestCtx, code int, data any) {
	httpjson.Write(rc, code, map[string]any{"status": "success", "data": data})
}
