package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/defaults"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/server/webhook"
)

// SelfScrapeWarning describes the consequence of Config.SelfAlertsLackMetrics.
const SelfScrapeWarning = "the built-in alerts are disabled because self-scrape-interval is 0, so nobody is notified of a full disk, an unhealthy node or failing rules; " +
	"enable self-scraping, or set self-alerts to true if your scraper sends the metrics of Strandline, or to false if another system monitors it"

// HasAlertReceiver reports whether a destination is configured for the built-in alerts.
func (c *Config) HasAlertReceiver() bool {
	_, inFile := c.alerting["alertmanagers[0]"]
	return (len(c.Alertmanagers) > 0 || inFile || c.AlertWebhook.URL != "") && !c.Isolated
}

// SelfAlertsLackMetrics reports whether only the lack of self-scraping keeps the built-in alerts from being enabled by default.
func (c *Config) SelfAlertsLackMetrics() bool {
	return c.HasAlertReceiver() && !c.IsSet("self-alerts") && c.SelfScrapeInterval == 0
}

// loadAlertWebhook validates the URL of alert-webhook, and reads its secret.
func (c *Config) loadAlertWebhook() (err error) {
	if c.AlertWebhook.URL == "" {
		if c.alertWebhookSecretFile != "" {
			return fmt.Errorf("alert-webhook-secret-file: %w: requires alert-webhook", ErrBadValue)
		}
		return nil
	}
	policy := webhook.Policy{Allow: c.WebhookAllow}
	if _, err := policy.Check(c.AlertWebhook.URL); err != nil {
		return fmt.Errorf("alert-webhook: %w: %w", ErrBadValue, err)
	}
	if c.alertWebhookSecretFile == "" {
		return nil
	}

	c.AlertWebhook.Secret, err = textfile.Secret(c.alertWebhookSecretFile)
	if err == nil && c.AlertWebhook.Secret == "" {
		err = errors.New("the file is empty")
	}
	if err = cmp.Or(err, webhook.CheckSecret(c.AlertWebhook.Secret)); err != nil {
		return fmt.Errorf("alert-webhook-secret-file: %w: %w", ErrBadValue, err)
	}
	return nil
}

// alertWebhookOrigin returns the scheme, host and port of alert-webhook, or "". Its path is often a credential.
func (c *Config) alertWebhookOrigin() string {
	u, err := url.Parse(c.AlertWebhook.URL)
	if err != nil || u.Host == "" {
		return ""
	}
	return webhook.Origin(u)
}

func (c *Config) sharedAlertWebhook() SharedValue {
	v := sharedScalar(c.alertWebhookOrigin())
	v.Contents = c.AlertWebhook.URL
	return v
}

// alerting are the settings of rules and alerts.
func alerting() []Setting {
	return []Setting{
		{Name: "rule-files", Type: "list", List: true, Reloadable: true, Help: "Prometheus rule files to load. The wildcards `*` and `?` are supported.", set: files(func(c *Config) *[]string { return &c.RuleFiles })},
		{Name: "embedded-files", Type: "bool", Default: "true", Switch: true, Reloadable: true, Help: "If the data is from a Go program that embedded Strandline, keep using the rules, SLOs and dashboards of that program. Your own take precedence if they have the same name.", set: boolean(func(c *Config) *bool { return &c.EmbeddedFiles })},
		{Name: "self-alerts", Type: "bool", Default: "false", Switch: true, Reloadable: true, Help: "Evaluate the built-in alerts for monitoring Strandline, which `strandline self-alerts` prints. If this is not set, they are enabled when an Alertmanager or alert-webhook is configured, unless self-scrape-interval is 0. A standby sends its alerts unless this is set to false.", set: boolean(func(c *Config) *bool { return &c.SelfAlerts })},
		{Name: "rule-interval", Type: "duration", Default: durationText(defaults.RuleInterval), Reloadable: true, Help: "Default evaluation interval for rule groups, and default step for subqueries.", set: duration(func(c *Config) *time.Duration { return &c.RuleInterval }, false)},
		{Name: "rule-query-offset", Type: "duration", Default: "0s", Reloadable: true, Help: "Default query offset for rule groups: how far in the past their rules are evaluated. With 0s, a group without `query_offset` waits for as long as its input has recently been late, up to a minute.", set: duration(func(c *Config) *time.Duration { return &c.RuleQueryOffset }, true)},
		{Name: "rule-repair-window", Type: "duration", Default: durationText(defaults.RepairWindow), Help: "Maximum age of the results of recording rules and SLOs that are recomputed automatically after late samples or missed evaluations. 0s disables the repair.", set: duration(func(c *Config) *time.Duration { return &c.RuleRepairWindow }, true)},
		{Name: "slo", Help: "List of SLOs, each with name, target, good and total (or error-ratio), window and labels.", Reloadable: true, FileOnly: true},
		{Name: "external-labels", Type: "list", List: true, Reloadable: true, Help: "Labels that identify this server in alerts, federation and remote read, such as `cluster=eu,replica=a`. YAML also accepts a mapping.", set: labelPairs(func(c *Config) *labels.Labels { return &c.ExternalLabels })},
		{Name: "external-url", Type: "url", Help: "URL at which clients reach this server, for example through a reverse proxy. Also used in alert links and templates.", set: webURL(func(c *Config) *string { return &c.ExternalURL })},
		{Name: "alertmanagers", Type: "list", List: true, Reloadable: true, Help: "Alertmanager URLs. Each Alertmanager receives the alerts of all rules and SLOs. To discover Alertmanagers, use config.file.", set: texts(func(c *Config) *[]string { return &c.Alertmanagers }, alertmanager.CheckURL)},
		{Name: "alertmanager-user", Type: "string", Reloadable: true, Help: "User name for basic authentication with the URLs in alertmanagers.", set: text(func(c *Config) *string { return &c.AlertmanagerUser }, true)},
		{Name: "alertmanager-password-file", Type: "path", Reloadable: true, Help: "File that contains the password for alertmanager-user. It is read for every request.", set: file(func(c *Config) *string { return &c.AlertmanagerPasswordFile }, true)},
		{Name: "alert-webhook", Type: "url", Reloadable: true, Help: "URL of a webhook that receives the built-in alerts and the alerts of SLOs without a team, also while the disk is full or the cluster has no quorum. A private address must be in webhook-allow.", set: text(func(c *Config) *string { return &c.AlertWebhook.URL }, true)},
		{Name: "alert-webhook-secret-file", Type: "path", Reloadable: true, Help: "File with the secret that signs the messages to alert-webhook, 16 to 256 bytes long.", set: file(func(c *Config) *string { return &c.alertWebhookSecretFile }, true)},
		{Name: "alert-resend-delay", Type: "duration", Default: "1m", Help: "Minimum time before a firing alert is sent to Alertmanager again.", set: duration(func(c *Config) *time.Duration { return &c.AlertResendDelay }, false)},
		{Name: "alert-outage-tolerance", Type: "duration", Default: durationText(defaults.OutageTolerance), Help: "Maximum server downtime after which the state of alerts is still restored, and maximum duration for which alerts keep firing during an outage of the storage.", set: duration(func(c *Config) *time.Duration { return &c.AlertOutageTolerance }, false)},
		{Name: "alert-grace-period", Type: "duration", Default: durationText(defaults.GracePeriod), Help: "Maximum time for which an alert keeps its state while a target that it depends on is silent, or while its samples are missing after an outage.", set: duration(func(c *Config) *time.Duration { return &c.AlertGracePeriod }, false)},
		{Name: "alert-max-subscriptions", Type: "int", Default: "1000", Help: "Maximum number of alert subscriptions per team. Those without a team count as one team.", set: count(func(c *Config) *int { return &c.AlertMaxSubscriptions }, 1, 100_000)},
		{Name: "webhook-allow", Type: "list", List: true, Help: "Non-public networks that webhooks are allowed to connect to, such as `10.1.0.0/16`.", set: networks(func(c *Config) *[]netip.Prefix { return &c.WebhookAllow })},
	}
}

// labelPairs reads name=value,name=value.
func labelPairs(field func(*Config) *labels.Labels) setter {
	return func(c *Config, s string) error {
		var pairs []string
		if err := texts(func(*Config) *[]string { return &pairs }, nil)(c, s); err != nil {
			return err
		}
		b := labels.NewBuilder(labels.EmptyLabels())
		for _, pair := range pairs {
			name, value, ok := strings.Cut(pair, "=")
			if !ok || !model.UTF8Validation.IsValidLabelName(name) || name == model.MetricNameLabel || value == "" {
				return fmt.Errorf("%q is not a label such as cluster=eu", pair)
			}
			if b.Get(name) != "" {
				return fmt.Errorf("the label %q is repeated", name)
			}
			b.Set(name, value)
		}
		*field(c) = b.Labels()
		return nil
	}
}

func networks(field func(*Config) *[]netip.Prefix) setter {
	return func(c *Config, s string) error {
		var names []string
		if err := texts(func(*Config) *[]string { return &names }, nil)(c, s); err != nil {
			return err
		}
		list := make([]netip.Prefix, 0, len(names))
		for _, name := range names {
			p, err := webhook.ParseAllow(name)
			if err != nil {
				return err
			}
			list = append(list, p)
		}
		*field(c) = list
		return nil
	}
}
