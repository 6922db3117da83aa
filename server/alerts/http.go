package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

// storeTimeout is how long a change may take to be stored.
const storeTimeout = 15 * time.Second

// view is a subscription as it is shown: without its secret, and of its URL only the origin.
type view struct {
	ID            string            `json:"id"`
	Name          string            `json:"name"`
	Metric        string            `json:"metric,omitempty"`
	Query         string            `json:"query,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`
	Threshold     float64           `json:"threshold"`
	Comparison    string            `json:"comparison"`
	For           span              `json:"for"`
	Interval      span              `json:"interval"`
	Method        string            `json:"notification_method"`
	Target        string            `json:"target"`
	Signed        bool              `json:"signed"`
	Created       time.Time         `json:"created"`
	CreatedBy     string            `json:"createdBy,omitempty"`
	Team          string            `json:"team,omitempty"`
	Tenant        string            `json:"tenant,omitempty"`
	State         string            `json:"state"` // inactive, pending, firing, or unknown if it is suspended or has a wider scope
	Alerts        []outbox.Alert    `json:"alerts"`
	Queued        int               `json:"queuedMessages"`
	Dropped       uint64            `json:"droppedMessages"`
	DeliveryError string            `json:"deliveryError,omitempty"` // why the oldest queued message has not been delivered
	Evaluated     time.Time         `json:"lastEvaluation,omitzero"` // on the node that evaluates
	LastError     string            `json:"lastError,omitempty"`
}

type subscriptionList struct {
	Subscriptions []view `json:"subscriptions"`
}

type deletedSubscription struct {
	ID string `json:"id"`
}

type circuitList struct {
	Circuits []webhook.Circuit `json:"circuits"`
	Delivers bool              `json:"delivers"` // whether this node sends the webhooks
}

func (s *Service) list(rc *fasthttp.RequestCtx) {
	views := []view{}
	backlogs := webhook.Backlogs(s.o.Store)
	for _, sub := range s.subscriptions(func(sub *Subscription) bool { return s.isVisible(rc, sub) }) {
		views = append(views, s.show(rc, sub, backlogs[sub.ID]))
	}
	succeed(rc, fasthttp.StatusOK, subscriptionList{views})
}

// visibleRecord returns the record of a subscription, or ErrNotFound unless the request may see it. A record that cannot be
// decoded counts as having no team, so that it can be deleted.
func (s *Service) visibleRecord(request context.Context, id string) (model.Record, error) {
	rec, ok := s.record(id)
	if !ok {
		// Behind a load balancer, the client may have just created it on another node.
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		if err := s.o.Node.SyncMetadata(ctx); err != nil {
			return rec, err
		}
		rec, ok = s.record(id)
	}

	sub, _ := decode(&rec)
	if !ok || !s.isVisible(request, cmp.Or(sub, &Subscription{})) {
		return rec, ErrNotFound
	}
	return rec, nil
}

func (s *Service) get(rc *fasthttp.RequestCtx) {
	rec, err := s.visibleRecord(rc, routing.PathValue(rc))
	if err != nil {
		fail(rc, err)
		return
	}
	sub, err := decode(&rec)
	if err != nil {
		fail(rc, err)
		return
	}
	succeed(rc, fasthttp.StatusOK, s.show(rc, sub, webhook.Backlogs(s.o.Store)[sub.ID]))
}

func (s *Service) post(rc *fasthttp.RequestCtx) {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	o, err := ownerOf(rc)
	if err != nil {
		fail(rc, err)
		return
	}
	sub, err := s.create(ctx, o, rc.PostBody())
	if errors.Is(err, webhook.ErrForbiddenAddress) {
		s.o.Audit.WarnContext(rc, "denied", "method", string(rc.Method()), "path", string(rc.Path()), "remote", rc.RemoteAddr().String(), "err", err)
	}
	if err != nil {
		fail(rc, err)
		return
	}
	rc.Response.Header.Set("Location", pathSubscribe+"/"+sub.ID)
	succeed(rc, fasthttp.StatusCreated, s.show(rc, sub, webhook.Backlog{}))
}

func (s *Service) delete(rc *fasthttp.RequestCtx) {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	id := routing.PathValue(rc)
	rec, err := s.visibleRecord(rc, id)
	if err != nil {
		fail(rc, err)
		return
	}
	if sub, err := decode(&rec); err == nil && !s.mayDelete(rc, sub) {
		fail(rc, fmt.Errorf("cannot delete the subscription: %w", auth.ErrNarrowScope))
		return
	}
	if err := s.remove(ctx, rec.Key, id); err != nil {
		fail(rc, err)
		return
	}
	succeed(rc, fasthttp.StatusOK, deletedSubscription{id})
}

func (s *Service) show(request context.Context, sub *Subscription, backlog webhook.Backlog) view {
	v := view{ID: sub.ID, Name: sub.title(), Metric: sub.Metric, Query: sub.Query, Labels: sub.Labels, Threshold: sub.Threshold,
		Comparison: sub.Comparison, For: sub.For, Interval: sub.Interval, Method: sub.Method, Signed: sub.Secret != "",
		Created: sub.Created, State: "inactive", Alerts: []outbox.Alert{}, Team: sub.team()}
	if u, err := url.Parse(sub.URL); err == nil {
		v.Target = webhook.Origin(u)
	}
	if sub.Owner != nil {
		v.CreatedBy = sub.Owner.Author.Name
	}
	access, suspended := s.accessOf(sub)
	v.Tenant = access.Tenant
	if suspended != nil {
		v.LastError = suspended.Error()
	}
	if suspended != nil || !access.IsWithin(request) {
		v.State = "unknown"
		return v
	}
	v.Queued = backlog.Messages
	v.DeliveryError = backlog.LastError
	if state, err := outbox.Read(s.o.Store, sub.ID); err == nil { // The evaluation reports the error.
		v.Alerts = state.Alerts()
		v.Dropped = state.Dropped
	}
	for _, a := range v.Alerts {
		if v.State != "firing" {
			v.State = a.State
		}
	}
	if last := s.lastEvaluation(sub.ID); last != nil {
		v.Evaluated = last.at
		if last.err != nil {
			v.LastError = last.err.Error()
		}
	}
	return v
}

func (s *Service) circuits(rc *fasthttp.RequestCtx) {
	visible := map[string]bool{}
	for _, sub := range s.subscriptions(func(sub *Subscription) bool { return s.isVisible(rc, sub) }) {
		visible[sub.ID] = s.isStateVisible(rc, sub)
	}
	isHidden := func(id string) bool {
		if _, origin := s.ruleWebhook(id); origin != nil {
			return s.o.Catalog.Visibility(rc, origin) != rules.Visible || !isOfTeam(rc, origin.Team)
		}
		return !visible[id]
	}
	list := []webhook.Circuit{}
	for _, c := range s.hooks.Circuits() {
		c.Subscriptions = slices.DeleteFunc(c.Subscriptions, isHidden)
		if len(c.Subscriptions) > 0 {
			list = append(list, c)
		}
	}
	succeed(rc, fasthttp.StatusOK, circuitList{list, s.leads()})
}

func succeed(rc *fasthttp.RequestCtx, code int, data any) {
	httpjson.Write(rc, code, map[string]any{"status": "success", "data": data})
}

// fail answers with an error, in Prometheus' envelope.
func fail(rc *fasthttp.RequestCtx, err error) {
	code, kind := fasthttp.StatusInternalServerError, "internal"
	for _, c := range []struct {
		is   error
		code int
		kind string
	}{
		{ErrBadRequest, 400, "bad_data"}, {webhook.ErrBadURL, 400, "bad_data"}, {webhook.ErrForbiddenAddress, 400, "bad_data"},
		{ErrTooLarge, 413, "bad_data"}, {ErrTooMany, 422, "execution"}, {ErrNotFound, 404, "not_found"}, {auth.ErrNoTeam, 403, "forbidden"},
		{auth.ErrNarrowScope, 403, "forbidden"},
		{model.ErrUnavailable, 503, "unavailable"}, {model.ErrOverloaded, 503, "unavailable"}, {model.ErrReadOnly, 503, "unavailable"},
		{model.ErrClosed, 503, "unavailable"}, {model.ErrFailed, 503, "unavailable"}, {context.DeadlineExceeded, 503, "unavailable"},
	} {
		if errors.Is(err, c.is) {
			code, kind = c.code, c.kind
			break
		}
	}
	httpjson.Error(rc, code, kind, err.Error())
	if code == fasthttp.StatusServiceUnavailable {
		rc.Response.Header.Set("Retry-After", "1")
	}
}
