package rules

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/strandline-db/strandline/server/alertmanager"
)

// validPeriods is the number of resend delays or intervals for which a notification is valid.
const validPeriods = 4

// minClusterValidity is the minimum time for which an alert from a cluster is valid, so that it outlasts the
// detection of a failed node and the transfer of its groups.
const minClusterValidity = 80 * time.Second

// validity returns the time after which Alertmanager resolves an alert of the group that it does not receive again.
func (g *group) validity() time.Duration {
	validity := validPeriods * max(g.spec.Interval, g.o.ResendDelay)
	if g.o.Cluster != nil {
		return max(validity, minClusterValidity)
	}
	return validity
}

// notify passes the alerts that are due after the evaluation at ts to the notifier, which does not block.
func (g *group) notify(r *rule, ts time.Time) {
	if now := g.o.Clock.Now().Add(-g.waited); now.Sub(ts) > g.spec.Interval { // after a slow evaluation, they would arrive expired
		ts = now
	}
	g.sending.Lock()
	defer g.sending.Unlock()
	due := r.alerts.Due(ts, g.o.ResendDelay, (g.validity()+g.waited)/validPeriods)
	g.send(r, g.local.outgoing(due), g.source(), false)
}

// send passes alerts to the notifier. The caller holds g.sending.
func (g *group) send(r *rule, alerts []Alert, source alertmanager.Source, renewal bool) {
	if len(alerts) == 0 {
		return
	}
	expr := r.spec.Query
	owner := ""
	if r.charge != nil {
		owner = r.charge.owner.Key()
		if !r.alerts.linksCharged() {
			expr = fmt.Sprintf("%s{%s=%q}", alertsMetric, labels.AlertName, r.spec.Name)
		}
	}
	link := g.teamLink(expr)
	out := make([]alertmanager.Alert, 0, len(alerts))
	external := g.o.ExternalLabels()
	for _, a := range alerts {
		n := alertmanager.Alert{Labels: Told(a.Labels, external), Annotations: a.Annotations, StartsAt: a.FiredAt, EndsAt: a.ValidUntil,
			Owner: owner, Source: source, Renewal: renewal, LastSent: a.LastSentAt}
		// The web UI opens the page of the alert around the time when it started firing. Other tools read g0.expr.
		n.GeneratorURL = link + "&since=" + strconv.FormatInt(a.FiredAt.Unix(), 10) + alertParam(a.Labels, r.spec.Labels) + seriesParam(a.Labels, r.spec.Labels)
		if !a.ResolvedAt.IsZero() {
			n.EndsAt = a.ResolvedAt
		}
		out = append(out, n)
	}
	g.o.Notifier.Send(out)
}

// withdrawnFunc implements alertmanager.Source.
type withdrawnFunc func() bool

// Withdrawn implements alertmanager.Source.
func (f withdrawnFunc) Withdrawn() bool { return f() }

// source withdraws the queued alerts of the group when its grant ends, or when this side of a standby pair stops being
// the primary. They could otherwise replace the more recent state that the next owner sends.
func (g *group) source() alertmanager.Source {
	// A queue must not keep the group's state alive.
	o := g.o
	unit := g.spec.unit()
	grant := g.grant
	return withdrawnFunc(func() bool { return !o.leads() || o.Cluster != nil && o.Cluster.Grant(unit) != grant })
}

// link returns the URL of an expression in the web UI.
func (g *group) link(expr string) string {
	return cmp.Or(g.o.ExternalURL, &url.URL{}).String() + strutil.TableLinkForExpression(expr)
}

// teamLink is link with the team of the group, for a user who is in several teams.
func (g *group) teamLink(expr string) string {
	if origin := g.spec.Origin; origin != nil && origin.Team != "" {
		return g.link(expr) + "&team=" + url.QueryEscape(origin.Team)
	}
	return g.link(expr)
}

// alertParam returns the URL parameter with the labels that seriesParam omits. Together, they identify the alert.
func alertParam(alert, rule labels.Labels) string {
	names := []string{labels.AlertName}
	rule.Range(func(l labels.Label) { names = append(names, l.Name) })
	text, err := labels.NewBuilder(alert).Keep(names...).Labels().MarshalJSON()
	if err != nil {
		return ""
	}
	return "&alert=" + url.QueryEscape(string(text))
}

// seriesParam returns the URL parameter that selects the series of an alert in the web UI. It omits
// the labels that the rule added, because the series does not have them.
func seriesParam(alert, rule labels.Labels) string {
	b := labels.NewBuilder(alert).Del(labels.AlertName)
	rule.Range(func(l labels.Label) { b.Del(l.Name) })
	own := b.Labels()
	text, err := own.MarshalJSON()
	if err != nil || own.IsEmpty() {
		return ""
	}
	return "&series=" + url.QueryEscape(string(text))
}

// Told returns an alert's labels with those external labels that it does not have itself.
func Told(ls, external labels.Labels) labels.Labels {
	all := labels.NewBuilder(external)
	ls.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	return all.Labels()
}
