package rules

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	hookURL    = "https://hook.example/T0KEN"
	hookSecret = "T0KEN of a valid length"
	hookField  = `webhook: {url: "` + hookURL + `", secret: "` + hookSecret + `"}`
	downAlert  = `alert: Down, expr: up == 0, for: 1m, annotations: {summary: "{{ $labels.instance }} is down"}`
)

// rulerFixture serves the stored rules of a process without an Alertmanager.
type rulerFixture struct {
	*process
	catalog *Catalog
}

func withRuler(t *testing.T, f func(*rulerFixture)) {
	inBubble(t, func(p *process) {
		r := &rulerFixture{process: p}
		r.openCatalog()
		f(r)
	})
}

func (f *rulerFixture) openCatalog() {
	f.catalog = NewCatalog(f.m, CatalogOptions{Store: f.store, Alertmanagers: func() []string { return nil }})
	f.catalog.SetDefaults(f.engine.Parser(), Defaults{Interval: 10 * time.Second})
	f.catalog.SetConfigured(nil)
}

func (f *rulerFixture) call(status int, method, uri, body string) string {
	f.t.Helper()
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(uri)
	rc.Request.SetBodyString(body)
	require.True(f.t, routingtest.Serve(rc, Ruler{f.catalog}, NewAPI(f.m, f.engine.Parser(), nil)))
	response := string(rc.Response.Body())
	require.Equal(f.t, status, rc.Response.StatusCode(), response)
	require.NotContains(f.t, response, "T0KEN")
	f.catalog.current()
	synctest.Wait()
	return response
}

func (f *rulerFixture) save(status int, rules string) string {
	f.t.Helper()
	return f.call(status, "POST", "/api/v1/rule_groups?namespace=ns", "{name: g, rules: ["+rules+"]}")
}

// ids returns the IDs of the stored webhooks.
func (f *rulerFixture) ids() []string {
	return regexp.MustCompile(`rule-[0-9a-f]{16}`).FindAllString(f.call(200, "GET", "/api/v1/rule_groups", ""), -1)
}

// queued returns the events in the queue of a webhook.
func (p *process) queued(id string) (events []string) {
	for _, r := range webhook.Queued(p.store, id) {
		var m struct {
			Body struct {
				Alerts []struct {
					State       string
					Labels      labels.Labels
					Annotations map[string]string
				}
			}
		}
		require.NoError(p.t, json.Unmarshal(r.Value, &m))
		for _, a := range m.Body.Alerts {
			events = append(events, a.State+" "+cmp.Or(a.Annotations["summary"], a.Labels.Get("instance")))
		}
	}
	return events
}

func TestStoredRuleNotifiesWebhook(t *testing.T) {
	withRuler(t, func(f *rulerFixture) {
		require.NotContains(t, f.save(202, `{record: r, expr: up, paused: true}, {`+downAlert+`, `+hookField+`}`), "warnings")
		id := f.ids()[0]
		f.until(50*time.Second, "a=0", "b=1")
		require.Empty(t, f.queued(id), "while pending")
		f.until(5*time.Minute, "a=0", "b=1")
		require.Equal(t, []string{"firing a is down"}, f.queued(id))
		require.NotEmpty(t, f.sent(), "Alertmanager is notified too")
		require.Contains(t, f.call(200, "GET", "/api/v1/rules", ""), `"webhook":{"target":"https://hook.example:443","queuedMessages":1}`)
		require.Contains(t, string(webhook.Queued(f.store, id)[0].Value), `"name":"Down","condition":"up == 0","namespace":"ns","group":"g","sequence":1`)

		f.store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
		f.until(6*time.Minute, "a=1", "b=1")
		require.Contains(t, f.call(200, "GET", "/api/v1/rules", ""), "failed to queue webhook notifications")
		f.store.Fail(nil)
		f.until(7*time.Minute, "a=1", "b=1")
		require.Equal(t, []string{"firing a is down", "resolved a is down"}, f.queued(id))
	})
}

func TestWebhookOfStoredRuleAcrossRestart(t *testing.T) {
	for name, downtime := range map[string]time.Duration{"short": 20 * time.Second, "beyond the outage tolerance": 90 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			withRuler(t, func(f *rulerFixture) {
				f.save(202, `{`+downAlert+`, `+hookField+`}`)
				id := f.ids()[0]
				f.until(2*time.Minute, "a=0", "b=0")
				f.m.Close()
				f.until(2*time.Minute+downtime, "a=0", "b=1")
				f.open()
				target, origin := NewCatalog(f.m, CatalogOptions{Store: f.store}).Webhook(id)
				require.NotNil(t, origin, "before the catalog has started, the dispatcher would discard the queue")
				require.Equal(t, webhook.Target{URL: hookURL, Secret: hookSecret}, target)
				f.openCatalog()
				f.until(10*time.Minute+downtime, "a=0", "b=1")
				events := f.queued(id)
				require.Len(t, events, 3)
				require.Contains(t, events[2], "resolved b")
			})
		})
	}
}

func TestWebhookSurvivesOtherClients(t *testing.T) {
	withRuler(t, func(f *rulerFixture) {
		f.save(202, `{`+downAlert+`, `+hookField+`}, {`+downAlert+`, labels: {severity: low}}`)
		ids := f.ids()
		exported := f.call(200, "GET", "/config/v1/rules/ns/g", "")
		require.Contains(t, exported, `# WEBHOOK: "Down" notifies "https://hook.example:443"`)
		_, err := Parse("exported", []byte("groups:\n- "+strings.ReplaceAll(exported, "\n", "\n  ")), f.engine.Parser(), Defaults{})
		require.NoError(t, err, "the export must be a Prometheus rule group")
		f.call(202, "POST", "/config/v1/rules/ns", exported)
		require.Equal(t, ids, f.ids(), "after a YAML round trip")

		var listed struct {
			Data struct {
				Groups []struct{ Group json.RawMessage }
			}
		}
		require.NoError(t, json.Unmarshal([]byte(f.call(200, "GET", "/api/v1/rule_groups", "")), &listed))
		f.call(202, "POST", "/config/v1/rules/ns", string(listed.Data.Groups[0].Group))
		require.Equal(t, ids, f.ids(), "after a JSON round trip")

		f.save(202, `{`+downAlert+`, labels: {severity: low}}, {`+downAlert+`, labels: {severity: high}}`)
		require.Equal(t, ids[0], f.catalog.Groups()[0].Rules[1].webhook.ID, "after a change of labels and order")
		target, _ := f.catalog.Webhook(ids[0])
		require.Equal(t, webhook.Target{URL: hookURL, Secret: hookSecret}, target)

		require.Contains(t, f.save(202, `{`+downAlert+`, labels: {severity: low}}`), `the webhook of the alert \"Down\" was removed`)
		require.Empty(t, f.ids())
	})
}

func TestRenamedRuleKeepsWebhook(t *testing.T) {
	withRuler(t, func(f *rulerFixture) {
		const other = `{alert: Other, expr: up == 0}`
		f.save(202, `{alert: Down, expr: up == 0, `+hookField+`}, `+other)
		ids := f.ids()
		f.until(time.Minute, "a=0")
		require.NotContains(t, f.save(202, other+`, {alert: Renamed, expr: up == 0}`), "removed")
		require.Equal(t, ids, f.ids())
		require.Equal(t, ids[0], f.catalog.Groups()[0].Rules[1].webhook.ID)
		f.until(2*time.Minute, "a=0")
		require.ElementsMatch(t, []string{"firing a", "resolved a", "firing a"}, f.queued(ids[0]), "the new name replaces the old one")

		require.Contains(t, f.save(202, other+`, {alert: Unrelated, expr: up == 1}`), "specify the webhook again")
		require.Empty(t, f.ids())
	})
}

func TestWarningAboutUnresolvedWebhookAlerts(t *testing.T) {
	const removed = "close its alerts in the receiver"
	for name, c := range map[string]struct{ method, path, rule, want string }{
		"pause":            {"POST", "ns", downAlert + ", paused: true", "until you resume the rule"},
		"remove webhook":   {"POST", "ns", downAlert + ", webhook: {}", removed},
		"replace webhook":  {"POST", "ns", downAlert + `, webhook: {url: "https://other.example"}`, removed},
		"delete rule":      {"POST", "ns", "record: r, expr: up", removed},
		"delete group":     {"DELETE", "ns/g", "", removed},
		"delete namespace": {"DELETE", "ns", "", removed},
	} {
		for _, sample := range []string{"a=0", "a=1"} {
			t.Run(name+" with "+sample, func(t *testing.T) {
				withRuler(t, func(f *rulerFixture) {
					f.save(202, `{`+downAlert+`, `+hookField+`}`)
					f.until(2*time.Minute, sample)
					require.NotContains(t, f.save(202, `{`+downAlert+`}`), "warnings")
					response := f.call(202, c.method, "/config/v1/rules/"+c.path, "{name: g, rules: [{"+c.rule+"}]}")
					require.Equal(t, sample == "a=0", strings.Contains(response, c.want), response)
					if c.method == "DELETE" {
						require.Contains(t, response, "specify the webhook again")
					}
				})
			})
		}
	}
}

func TestWebhookIdentity(t *testing.T) {
	withRuler(t, func(f *rulerFixture) {
		f.save(202, `{`+downAlert+`, `+hookField+`}`)
		first := f.ids()[0]
		reference := `webhook: {id: ` + first + `}`
		f.save(202, `{`+downAlert+`, paused: true, webhook: {url: "`+hookURL+`", secret: "another T0KEN to sign with"}}`)
		require.Equal(t, []string{first}, f.ids(), "after a rotation of the secret")
		target, _ := f.catalog.Webhook(first)
		require.Equal(t, "another T0KEN to sign with", target.Secret, "the queue of a paused rule is delivered")

		f.save(202, `{alert: Renamed, expr: up, `+reference+`}, {alert: Copy, expr: up, `+reference+`}`)
		require.Equal(t, first, f.ids()[0], "after a rename")
		require.NotEqual(t, first, f.ids()[1], "a copy needs its own state")

		f.save(202, `{alert: Renamed, expr: up, webhook: {url: "https://other.example"}}`)
		require.NotEqual(t, first, f.ids()[0], "another receiver does not know the firing alerts")
		require.Contains(t, f.save(202, `{alert: Renamed, expr: up, webhook: {}}`), "nobody will be notified")
		require.Empty(t, f.ids())

		f.call(202, "DELETE", "/config/v1/rules/ns", "")
		f.save(202, `{`+downAlert+`, `+reference+`}`)
		require.NotEqual(t, first, f.ids()[0], "a restored webhook must not repeat delivery IDs")
		target, _ = f.catalog.Webhook(f.ids()[0])
		require.Equal(t, hookURL, target.URL)
		require.Contains(t, f.call(400, "POST", "/config/v1/rules/other", `{name: g, rules: [{`+downAlert+`, `+reference+`}]}`), "no version of the group has the webhook")

		for _, version := range regexp.MustCompile(`"version":"(\d+)"`).FindAllStringSubmatch(f.call(200, "GET", "/api/v1/rule_group_versions?id=ns/g", ""), -1) {
			f.call(200, "GET", "/api/v1/rule_group_versions?id=ns/g&version="+version[1], "") // call checks for secrets
		}
	})
}

func TestInvalidWebhooks(t *testing.T) {
	withRuler(t, func(f *rulerFixture) {
		for rule, want := range map[string]string{
			`record: r, expr: up, ` + hookField:                            "only an alerting rule can have a webhook",
			downAlert + `, webhook: {secret: "` + hookSecret + `"}`:        "the webhook has no url",
			downAlert + `, webhook: {url: "http://127.0.0.1/T0KEN"}`:       "add its network to webhook-allow",
			downAlert + `, webhook: {url: "ftp://hook.example/T0KEN"}`:     "must start with http",
			downAlert + `, webhook: {url: "` + hookURL + `", secret: abc}`: "secret must be 16 to 256 bytes long",
			downAlert + `, webhook: {uri: x}`:                              "field uri not found",
		} {
			require.Contains(t, f.save(400, "{"+rule+"}"), want)
		}
		many := strings.Repeat(`{alert: A, expr: up, paused: true, `+hookField+`},`, document.MaxWebhooks+1)
		require.Contains(t, f.save(422, many), "limit of rules with a webhook reached")
		require.Empty(t, f.store.Records(document.Prefix))
	})
}

// Earlier releases have evaluated these subscriptions, and have not limited their state.
func TestSmallSubscriptionNeedsNoStateMemory(t *testing.T) {
	inBubble(t, func(p *process) {
		p.m.Close()
		var err error
		p.m, err = New(&Options{StateBytes: 1 << 10, Query: p.m.o.Query, Queryable: p, Appender: p})
		require.NoError(t, err)
		var series, failures atomic.Int64
		series.Store(exemptAlerts)
		p.m.SetSubscriptions([]*Subscription{{
			Outbox: outbox.Options{Store: p.store, Header: outbox.Header{ID: "id", Name: "Churn", Condition: "up"},
				Dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "dropped"})},
			Interval: time.Minute,
			Query: func(_ context.Context, _ string, ts time.Time) (v promql.Vector, _ error) {
				for i := range series.Load() {
					v = append(v, promql.Sample{Metric: labels.FromStrings("instance", fmt.Sprint(ts.Unix(), "-", i))})
				}
				return v, nil
			},
			Access: func() (*auth.Access, error) { return &auth.Access{}, nil },
			Evaluated: func(_ time.Time, err error) {
				if err != nil {
					failures.Add(1)
				}
			},
		}})
		p.until(2 * time.Minute)
		require.Len(t, p.queued("id"), 3*exemptAlerts, "two sets of alerts have fired, and one has resolved")
		require.Zero(t, failures.Load())
		require.Zero(t, p.m.StateBytes(), "the memory that rules cannot use")

		series.Add(1)
		p.until(3 * time.Minute)
		require.EqualValues(t, 1, failures.Load(), "a larger subscription is limited")
	})
}

func TestSubscriptionIsNotARule(t *testing.T) {
	inBubble(t, func(p *process) {
		const file = "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 5m}]}]"
		p.set(file)
		p.until(6*time.Minute, "a=0")
		p.m.Close()
		p.sent()
		p.open()
		p.m.SetSubscriptions([]*Subscription{{
			Outbox: outbox.Options{Store: p.store, Header: outbox.Header{ID: "id", Name: "Subscribed", Condition: "up == 0"}, StoresPending: true,
				Dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "dropped"})},
			Interval: 10 * time.Second, Query: p.m.o.Query,
			Access:    func() (*auth.Access, error) { return &auth.Access{}, nil },
			Evaluated: func(_ time.Time, err error) { require.NoError(t, err) },
		}})
		p.until(7*time.Minute, "a=0")
		require.Equal(t, []string{"firing a"}, p.queued("id"))
		require.Empty(t, p.sent(), "alerts for Alertmanager")
		require.Empty(t, p.m.list())
		require.NotContains(t, fmt.Sprint(dump(t, p.engine.Queryable())), "Subscribed")
		families, err := p.reg.Gather()
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(families), subscriptionFile)

		p.set(file)
		p.until(9*time.Minute, "a=0")
		require.NotEmpty(t, p.sent(), "a rule that is loaded after a subscription must still restore its alerts")
	})
}
