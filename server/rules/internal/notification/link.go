package notification

import (
	"cmp"
	"net/url"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
)

// Link returns the URL of an expression in the web UI of a server, which can be nil. A user who is in several teams needs
// that of the rule, unless it has none.
func Link(server *url.URL, expr, team string) string {
	link := cmp.Or(server, &url.URL{}).String() + strutil.TableLinkForExpression(expr)
	if team != "" {
		link += "&team=" + url.QueryEscape(team)
	}
	return link
}

// generatorURL extends the link of a rule. The web UI opens the page of the alert around the time when it started firing.
// Other tools read g0.expr.
func generatorURL(link string, a *alertstate.Alert, rule labels.Labels) string {
	return link + "&since=" + strconv.FormatInt(a.FiredAt.Unix(), 10) + alertParam(a.Labels, rule) + seriesParam(a.Labels, rule)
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
