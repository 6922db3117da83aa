package config

// IsolatedWarning describes the effects of Config.Isolated.
const IsolatedWarning = "isolated is set, so scraping, Kafka, rule evaluation, alerts, webhooks, scheduled backups and the object store are disabled; " +
	"for production, restart the server without that setting"

// isolate disables the settings with which a restored copy would act on the systems of the original. Stored rules
// and alert subscriptions are not settings, so the server must check Isolated for those.
func (c *Config) isolate() {
	c.ConfigFile = ""
	c.RemoteWrite = false
	c.Standby = Standby{}
	c.ScrapeConfig = ""
	c.ScrapeTargets = nil
	c.SelfScrapeInterval = 0
	c.Kubernetes = Kubernetes{}
	c.Kafka.Brokers = nil
	c.Kafka.Topics = nil
	c.RuleFiles = nil
	c.Alertmanagers = nil
	c.AlertWebhook.URL = ""
	c.ObjectStore = ObjectStore{}
	c.BackupSchedule = ""
}
