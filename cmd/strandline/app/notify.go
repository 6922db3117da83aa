package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/alerts/relay"
	"github.com/strandline-db/strandline/server/config"
)

// configurationProblems reports a failed reload, and the settings that may not have the intended effect.
func configurationProblems(env *environment) (list []condition.Problem) {
	if at := env.reloads.failedAt(); !at.IsZero() {
		list = append(list, condition.SettingsNotRead.Problem("Configuration reload has failed.", at))
	}
	_, loaded := env.reloads.last()
	for _, text := range env.currentSettings().Ignored() {
		list = append(list, condition.SettingIgnored.Problem("Configuration: "+text+".", loaded))
	}
	if env.cfg.Isolated {
		list = append(list, condition.Isolated.Problem("Configuration: "+config.IsolatedWarning+".", loaded))
	}
	return list
}

// noReceiverWarning describes the consequence of lacksReceiver.
const noReceiverWarning = "nobody is notified of the problems of this server, such as a full disk; " +
	"set alertmanagers or alert-webhook, or set self-alerts to false if another system monitors Strandline"

// lacksReceiver reports whether the built-in alerts have no destination, although the operator has not disabled them.
func lacksReceiver(c *config.Config) bool {
	isDisabled := c.Isolated || c.IsSet("self-alerts") && !c.SelfAlerts
	return !isDisabled && !c.HasAlertReceiver()
}

// notificationProblems reports why the built-in alerts may not reach the operator.
func notificationProblems(env *environment, r *wiring.Rules) []condition.Problem {
	_, loaded := env.reloads.last()
	hasWebhooks := r.Catalog.HasWebhooks() || r.Alerts.HasSubscriptions()
	return append(receiverProblems(env.currentSettings(), hasWebhooks, loaded), relayProblems(r.Relay, time.Now())...)
}

// receiverProblems reports that the built-in alerts reach nobody. It omits an installation that does not use alerts at all,
// such as a first trial. hasWebhooks means that some rule, SLO or subscription has its own webhook.
func receiverProblems(c *config.Config, hasWebhooks bool, loaded time.Time) []condition.Problem {
	switch {
	case c.SelfAlertsLackMetrics():
		return []condition.Problem{condition.NobodyNotified.Problem("Configuration: "+config.SelfScrapeWarning+".", loaded)}
	case lacksReceiver(c) && (hasWebhooks || c.SelfAlerts):
		return []condition.Problem{condition.NobodyNotified.Problem("Configuration: "+noReceiverWarning+".", loaded)}
	}
	return nil
}

// relayProblems reports that this node has failed to reach alert-webhook for more than a minute.
func relayProblems(r *relay.Relay, now time.Time) []condition.Problem {
	origin, backlog := r.Status()
	if backlog.LastError == "" || now.Sub(backlog.Oldest) <= time.Minute {
		return nil
	}
	text := fmt.Sprintf("This server cannot deliver alerts to alert-webhook at %s: %s. It retries for 24 hours.", origin, backlog.LastError)
	return []condition.Problem{condition.WebhookBehind.Problem(text, backlog.Oldest)}
}
