package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// The users. Each team is an editor, and has a second user, with senderSuffix, for remote write.
const (
	operator          = "operator"
	shopTeam          = "shop"
	paymentsTeam      = "payments"
	senderSuffix      = "-sender"
	rehearsalPassword = "rehearsal"
)

func rehearsalTeams() []string { return []string{shopTeam, paymentsTeam} }

const (
	// conditionGroups is the number of rule groups that alert on conditions. Each has its own scrape target.
	// The first half is in a rule file, and the teams store the second half.
	conditionGroups      = 12
	conditionGroupPrefix = "condition-"

	// seriesLimitStep is the amount by which the operator raises max-series.
	seriesLimitStep = 5000

	rehearsalMinFreeBytes = 64 << 20

	backupPrefix = "rehearsal"
)

func teamOfGroup(group int) string { return rehearsalTeams()[group%2] }

// conditionGroup returns a rule group that has one alert, and one recorded series, per episode of its conditions.
func conditionGroup(group int) string {
	expr := fmt.Sprintf(`count_values by (team, group) ("episode", condition{group="%d"} > 0)`, group)
	return fmt.Sprintf(`{name: %s%d, rules: [{alert: %s, expr: '%s', for: %v}, {record: "condition:count", expr: '%[4]s'}]}`,
		conditionGroupPrefix, group, conditionAlert, expr, conditionFor)
}

// silentGroup has the alerts that must never fire.
const silentGroup = `{name: silent, rules: [
  {alert: TargetDown, expr: 'up{job=~"services|ballast"} == 0', for: 15s},
  {alert: Spike, expr: 'count_values by (group) ("period", spike > 0 and time() - timestamp(spike) < 10)', for: 30s}]}`

// createCertificates creates separate CAs for the cluster port and the HTTP port.
func (d *deployment) createCertificates() {
	for _, port := range []string{"cluster", "http"} {
		args := []string{"cluster", "certs", "--dir", filepath.Join(d.dir, port), standbyName}
		for _, n := range d.nodes {
			args = append(args, n.name)
		}
		strand(d.t, args...)
	}
}

// writeScrapeConfig writes a new version of the scrape configuration, which applies to the nodes when they start.
func (d *deployment) writeScrapeConfig() {
	d.scrapeVersion++
	// The scrape timeout exceeds a short pause, and discovery does not time out while it is slow.
	write(d.t, d.scrapeConfigFile(), fmt.Sprintf(`
global: {scrape_interval: 5s, scrape_timeout: 5s, body_size_limit: %dMB}
scrape_configs:
- {job_name: services, http_sd_configs: [{url: %q, refresh_interval: 10m}]}
- %s
remote_write:
- name: downstream
  url: %q
  protobuf_message: io.prometheus.write.v2.Request
  write_relabel_configs:
  - {source_labels: [job], regex: strandline, target_label: job, replacement: strandline-primary}
`, d.scrapeVersion, d.targets.discoveryURL, ballastJob(d.targets.address, ballastTargets(), 10*time.Second), d.downstream.writeURL))
}

func (d *deployment) scrapeConfigFile() string {
	return filepath.Join(d.dir, fmt.Sprintf("scrape-%d.yml", d.scrapeVersion))
}

func (d *deployment) writeConfiguration() {
	rules := "groups:\n"
	for group := range conditionGroups / 2 {
		rules += "- " + conditionGroup(group) + "\n"
	}
	rules += "- " + silentGroup + "\n"
	write(d.t, filepath.Join(d.dir, "rules.yml"), rules)
	d.writeScrapeConfig()

	hash, err := bcrypt.GenerateFromPassword([]byte(rehearsalPassword), bcrypt.MinCost)
	require.NoError(d.t, err)
	config := fmt.Sprintf("users:\n- {name: %s, password-hash: %q, role: admin}\n", operator, hash)
	teams := "teams:\n"
	for _, team := range rehearsalTeams() {
		teams += fmt.Sprintf("- {name: %s, scope: ['{team=%[1]q}'], also-reads: ['{job=\"strandline\"}'], limits: {max-query-samples: 50000000}}\n", team)
		const user = "- {name: %s, password-hash: %q, role: %s, team: %s}\n"
		config += fmt.Sprintf(user, team, hash, "editor", team)
		config += fmt.Sprintf(user, team+senderSuffix, hash, "write", team)
	}
	config += teams
	config += fmt.Sprintf("tokens:\n- {name: %s, file: %q, role: write, team: %s}\n", rotatedName, d.tokenFile(), shopTeam)
	d.setTokens(oldToken)
	for _, setting := range [][2]string{
		{"external-url", d.ingress.externalURL},
		{"min-free-bytes", fmt.Sprint(rehearsalMinFreeBytes)},
		{"retention", "3y"},
		{"cluster-heal-after", "10s"},
		{"self-scrape-interval", "5s"},
		{"self-alerts", "true"},
		{"remote-write", "true"},
		{"standby-token-file", filepath.Join(d.dir, "standby.token")},
		{"series-limits", fmt.Sprintf("[{selector: churn, series: %d}]", churnLimit)},
		{"rule-files", filepath.Join(d.dir, "rules.yml")},
		{"rule-interval", "2s"},
		{"alertmanagers", d.alerts.url},
		{"alert-resend-delay", "15s"},
	} {
		config += setting[0] + ": " + setting[1] + "\n"
	}
	write(d.t, filepath.Join(d.dir, "standby.token"), "the secret of the pair")
	write(d.t, filepath.Join(d.dir, "standby.yml"), config+"standby-of: "+d.ingress.clusterURL+"\n")
	for _, setting := range [][2]string{
		{"standby-at", d.standby.peerURL},
		{"scrape-memory-bytes", fmt.Sprint(d.scrapeMemoryBytes())},
		{"object-store-url", s3test.URL(backupPrefix)},
		{"object-store-endpoint", d.bucketEndpoint},
		{"object-store-backup-keep", "1d"},
	} {
		config += setting[0] + ": " + setting[1] + "\n"
	}
	write(d.t, filepath.Join(d.dir, "strandline.yml"), config)
}

func (d *deployment) nodeFlags(n *rehearsalNode) []string {
	var members []string
	for _, member := range d.nodes {
		members = append(members, fmt.Sprintf("%s=%s:%d", member.name, d.network.Addr(member.host), rehearsalClusterPort))
	}
	return []string{
		"--config", filepath.Join(d.dir, "strandline.yml"),
		"--config.file", d.scrapeConfigFile(),
		"--data", n.dataDir(),
		"--max-series", fmt.Sprint(d.maxSeries),
		"--listen", fmt.Sprint("0.0.0.0:", rehearsalHTTPPort),
		"--tls-cert", filepath.Join(d.dir, "http", n.name+".crt"),
		"--tls-key", filepath.Join(d.dir, "http", n.name+".key"),
		"--cluster-node", n.name,
		"--cluster-zone", n.zone,
		"--cluster-peers", strings.Join(members, ","),
		"--cluster-tls-cert", filepath.Join(d.dir, "cluster", n.name+".crt"),
		"--cluster-tls-key", filepath.Join(d.dir, "cluster", n.name+".key"),
		"--cluster-tls-ca", filepath.Join(d.dir, "cluster", "ca.crt"),
	}
}

// storeRules saves the teams' rule groups and an SLO.
func (d *deployment) storeRules() {
	for group := conditionGroups / 2; group < conditionGroups; group++ {
		d.save(teamOfGroup(group), http.MethodPost, "/config/v1/rules/services", "application/yaml", conditionGroup(group))
	}
	d.save(paymentsTeam, http.MethodPut, "/api/v1/slo/checkout", "application/json",
		`{"target": 99.9, "good": "requests_total", "total": "requests_total"}`)
}

// save sends a request through the ingress until it succeeds.
func (d *deployment) save(user, method, path, contentType, body string) {
	d.await(method+" "+path, func() error {
		req, err := http.NewRequestWithContext(d.t.Context(), method, d.ingress.url(user)+path, strings.NewReader(body))
		require.NoError(d.t, err)
		req.Header.Set("Content-Type", contentType)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		require.NotEqual(d.t, 4, res.StatusCode/100, "%s %s: %s", method, path, text)
		if res.StatusCode/100 != 2 {
			return errors.Join(err, fmt.Errorf("%s: %s", res.Status, text))
		}
		return nil
	})
}
