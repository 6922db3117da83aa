package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook"
)

const webhookSecret = "T0KEN of a valid length"

// webhookReceiver verifies signatures, discards repeated deliveries, and checks that each alert fires and resolves in turn.
type webhookReceiver struct {
	t    *testing.T
	url  string
	down atomic.Bool
	mu   struct {
		sync.Mutex
		delivered map[string]bool // by delivery ID
		firing    map[string]bool // by labels
		events    map[string]int  // by "NAME STATE"
	}
}

func newWebhookReceiver(t *testing.T) *webhookReceiver {
	r := &webhookReceiver{t: t}
	r.mu.delivered = map[string]bool{}
	r.mu.firing = map[string]bool{}
	r.mu.events = map[string]int{}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.url = server.URL + "/T0KEN"
	return r
}

func (r *webhookReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil || r.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	assert.NoError(r.t, webhook.Verify(webhookSecret, req.Header.Get(webhook.HeaderSignature), body, time.Now(), time.Hour))
	var message struct {
		Name   string
		Alerts []struct {
			State  string
			Labels json.RawMessage
		}
	}
	assert.NoError(r.t, json.Unmarshal(body, &message))
	r.mu.Lock()
	defer r.mu.Unlock()
	id := req.Header.Get(webhook.HeaderDelivery)
	if r.mu.delivered[id] {
		return
	}
	r.mu.delivered[id] = true
	for _, a := range message.Alerts {
		assert.Equal(r.t, a.State == "resolved", r.mu.firing[string(a.Labels)], "%s is %s twice", a.Labels, a.State)
		r.mu.firing[string(a.Labels)] = a.State == "firing"
		r.mu.events[message.Name+" "+a.State]++
	}
}

// await waits until an alert name has exactly these numbers of events.
func (r *webhookReceiver) await(name string, firing, resolved int) {
	r.t.Helper()
	await(r.t, fmt.Sprintf("%d firing and %d resolved alerts of %s", firing, resolved, name), func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.mu.events[name+" firing"] != firing || r.mu.events[name+" resolved"] != resolved {
			return fmt.Errorf("got %v", r.mu.events)
		}
		return nil
	})
}

// rule returns a group whose alert Stored notifies the receiver.
func (r *webhookReceiver) rule() string {
	return fmt.Sprintf(`{name: g, rules: [{alert: Stored, expr: stored > 0, for: 2s, webhook: {url: %q, secret: %q}}]}`, r.url, webhookSecret)
}

func (r *webhookReceiver) subscription(metric string) string {
	return fmt.Sprintf(`{"metric":%q,"comparison":">","threshold":0,"interval":"1s","notification_method":"webhook","url":%q,"secret":%q}`, metric, r.url, webhookSecret)
}

// startWebhookCluster starts a cluster without an Alertmanager. It has the tokens admin and reader, and the editors shop and bank.
func startWebhookCluster(t *testing.T, binary string) (*trio, func(token string, node int) rulerClient) {
	config := filepath.Join(t.TempDir(), "config.yml")
	text := "shards: 1\nrule-interval: 1s\nquery-lookback-delta: 30m\nwebhook-allow: [127.0.0.0/8]\ntokens:\n"
	for name, fields := range map[string]string{"admin": "role: admin", "reader": `role: read, team: shop, scope: ['{namespace="shop"}']`,
		"shop": `role: editor, team: shop, scope: ['{namespace="shop"}']`, "bank": `role: editor, team: bank, scope: ['{namespace="bank"}']`} {
		text += fmt.Sprintf("- {name: %s, sha256: '%x', %s}\n", name, sha256.Sum256([]byte(name)), fields)
	}
	write(t, config, text)
	c := &trio{dir: t.TempDir(), programs: [3]string{binary, binary, binary}, more: func(string) []string { return []string{"--config", config} }}
	c.place(t)
	c.form(t)
	return c, func(token string, node int) rulerClient { return rulerClient{t: t, s: c.nodes[node], token: token} }
}

// setSeries writes a value to the first n series of a metric of the team shop.
func (c rulerClient) setSeries(metric string, n, value int) {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "%s{namespace=\"shop\",i=\"%d\"} %d\n", metric, i, value)
	}
	c.send(204, "POST", "/api/v1/import/prometheus", text.String())
}

// TestRuleWebhookInCluster checks who sees the webhook of a team's rule, and that it survives the loss of the rule's node.
func TestRuleWebhookInCluster(t *testing.T) {
	t.Parallel()
	r := newWebhookReceiver(t)
	c, as := startWebhookCluster(t, program)
	as("admin", 0).setSeries("stored", 600, 1)
	as("admin", 0).send(204, "POST", "/api/v1/import/prometheus", `stored{namespace="bank"} 1`+"\n")
	r.down.Store(true)
	as("reader", 0).send(403, "POST", "/config/v1/rules/ns", r.rule())
	as("shop", 0).send(202, "POST", "/config/v1/rules/ns", r.rule())
	circuits := ""
	for i := range c.nodes {
		as("reader", i).await("/api/v1/rules?exclude_alerts=true", "webhook target responded with status 503")
		for _, path := range []string{"/api/v1/rules", "/api/v1/rule_groups", "/config/v1/rules", "/api/v1/health/circuits"} {
			require.NotContains(t, as("admin", i).send(200, "GET", path, ""), "T0KEN", path)
			require.NotContains(t, as("bank", i).send(200, "GET", path, ""), "127.0.0.1", path)
		}
		circuits += as("reader", i).send(200, "GET", "/api/v1/health/circuits", "")
	}
	require.Contains(t, circuits, webhook.RuleIDPrefix)

	owner := -1
	await(t, "the node that evaluates the rule", func() error {
		for i := range c.nodes {
			if strings.Contains(as("admin", i).send(200, "GET", "/metrics", ""), "strandline_rule_group_last_duration_seconds{") {
				owner = i
				return nil
			}
		}
		return errors.New("no node has evaluated it")
	})
	c.nodes[owner].signal(syscall.SIGKILL)
	c.nodes[owner].awaitExit(t)
	alive := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == owner })[0]
	r.down.Store(false)
	r.await("Stored", 600, 0)
	as("admin", alive).setSeries("stored", 100, 0)
	r.await("Stored", 600, 100)
	as("shop", alive).send(202, "POST", "/config/v1/rules/second", strings.Replace(r.rule(), "Stored", "Second", 1)) // although a node is down
	r.await("Second", 500, 0)
	r.await("Stored", 600, 100)
}

// TestReleasedWebhooks upgrades a cluster with firing subscriptions, rolls it back, and upgrades it again. A notification is
// queued during each restart.
//
//tier:released
func TestReleasedWebhooks(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	r := newWebhookReceiver(t)
	c, as := startWebhookCluster(t, *latest)
	for metric, n := range map[string]int{"steady": 3, "large": 600, "probe": 0} {
		as("shop", 0).send(201, "POST", "/api/v1/alerts/subscribe", r.subscription(metric))
		if n > 0 {
			as("admin", 0).setSeries(metric, n, 1)
		}
	}
	r.await("steady", 3, 0)
	restarts := 0
	restart := func(node int, binary string) {
		restarts++
		r.down.Store(true)
		as("admin", node).setSeries("probe", 1, restarts%2)
		await(t, "a queued notification", func() error {
			var list struct {
				Data struct {
					Subscriptions []struct {
						Name           string
						QueuedMessages int
					}
				}
			}
			require.NoError(t, json.Unmarshal([]byte(as("shop", node).send(200, "GET", "/api/v1/alerts/subscribe", "")), &list))
			for _, s := range list.Data.Subscriptions {
				if s.Name == "probe" && s.QueuedMessages > 0 {
					return nil
				}
			}
			return fmt.Errorf("got %v", list)
		})
		c.programs[node] = binary
		c.restart(t, node)
		r.down.Store(false)
		r.await("probe", (restarts+1)/2, restarts/2)
		r.await("steady", 3, 0)
	}

	restart(0, program)
	restart(1, program)
	restart(2, program)
	r.await("large", 600, 0)

	for node := range c.nodes {
		restart(node, *latest)
	}
	r.await("large", 600, 0)
	as("admin", 0).setSeries("large", 200, 0)
	r.await("large", 600, 200)

	for node := range c.nodes {
		restart(node, program)
	}
	as("admin", 0).setSeries("stored", 2, 1)
	as("shop", 0).send(202, "POST", "/config/v1/rules/ns", r.rule())
	r.await("Stored", 2, 0)
	r.await("large", 600, 200)
	require.NotContains(t, as("admin", 0).send(200, "GET", "/api/v1/series?match[]=ALERTS", ""), "steady")
}

// TestPageRuleWebhook saves an alert without an Alertmanager, and then adds and removes a webhook.
//
//tier:browser
func TestPageRuleWebhook(t *testing.T) {
	t.Parallel()
	r := newWebhookReceiver(t)
	c := startTeams(t, "")
	p := newSignedOutTab(t)
	base := behindProxy(t, c.nodes[0]).base
	p.open(base + "/alerts")
	p.signIn("", secret("shop"))
	p.click("main a", "New alert")
	p.await("the query editor", ruleEditorFocused)
	p.fill("queue > 10")
	p.replaceField("[name=name]", "", "Deep")
	p.click(".rule-form button", "Save alert")
	p.awaitText(".rule-form", "Saved Deep", "Nobody will be notified")
	editor := rulerClient{t: t, s: c.nodes[0], token: secret("shop")}
	p.replaceField("[name=webhook]", "", r.url) // the alert is pending for 5 minutes, so it sends nothing
	p.click(".rule-form button", "Save alert")
	editor.await("/api/v1/rule_groups", `"target":"http://127.0.0.1`)
	// A short interval saves time, and the editor cannot set one.
	require.Contains(t, editor.send(202, "POST", "/config/v1/rules/alerts",
		"{name: Deep, interval: 1s, rules: [{alert: Deep, expr: queue > 10, webhook: {}}]}"), "nobody will be notified")

	edit := func() {
		p.click(".details button", "Edit")
		p.await("the query editor", ruleEditorFocused)
	}
	p.open(base + "/alerts?show=rules")
	p.click(".row.rule", "Deep")
	p.awaitText(".details", "Nobody will be notified", "Edit the rule to add a webhook")
	edit()
	p.replaceField("[name=webhook]", "", "http://10.0.0.1/in")
	p.click(".rule-form button", "Save rule")
	p.awaitText(".rule-form", "add its network to webhook-allow")
	r.down.Store(true)
	p.replaceField("[name=webhook]", "", r.url)
	p.replaceField("[name=secret]", "", webhookSecret)
	p.await("no warning", `!document.querySelector('.rule-form .unnotified')`)
	require.NotContains(t, p.read(`JSON.stringify(sessionStorage)`), "T0KEN")
	p.click(".rule-form button", "Save rule")
	p.awaitText(".details", "Notifies the webhook at http://127.0.0.1", "1 notification is queued", "responded with status 503")
	r.down.Store(false)
	r.await("Deep", 1, 0)

	p.open(base + "/alerts?show=rules")
	p.click(".row.rule", "Deep")
	edit()
	p.awaitText(".stored-webhook", "http://127.0.0.1", "signed")
	p.ctrlKey("a")
	p.fill("queue > 100")
	p.click(".rule-form button", "Save rule")
	p.await("the editor to close", `!document.querySelector('.rule-form')`) // Its draft would be restored otherwise.
	r.await("Deep", 1, 1)

	p.open(base + "/alerts?show=rules")
	p.click(".row.rule", "Deep")
	edit()
	p.click(".rule-form button", "Remove or replace")
	p.awaitText(".rule-form", "Nobody will be notified")
	p.click(".rule-form button", "Save rule")
	p.awaitText(".details", "Nobody will be notified")
	require.Empty(t, p.read(`faults.join()`))
}
