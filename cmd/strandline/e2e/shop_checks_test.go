package e2e

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// usersPerInstance plus the number of its release is the number of active users of an instance.
const usersPerInstance = 100

// shopAmounts has a number for each label set. Counters are in hundredths, so that revenue is exact to the cent.
type shopAmounts map[string]int64

func counterKey(job, instance, country string) string { return job + "/" + instance + "/" + country }

func (a shopAmounts) addCounter(labels map[string]string, value float64) {
	if value != 0 {
		a[counterKey(labels["job"], labels["instance"], labels["country"])] += int64(math.Round(100 * value))
	}
}

// compare returns an error that lists the differences from the ledger.
func (a shopAmounts) compare(what string, ledger shopAmounts) error {
	all := maps.Clone(ledger)
	maps.Copy(all, a)

	var differences []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if a[key] != ledger[key] {
			differences = append(differences, fmt.Sprintf("%s: got %d, want %d", key, a[key], ledger[key]))
		}
	}
	if len(differences) > 0 {
		return fmt.Errorf("%s differs from the ledger:\n%s", what, strings.Join(differences, "\n"))
	}
	return nil
}

// shopLedger has the true numbers.
type shopLedger struct {
	counters map[string]shopAmounts // by metric name
	users    shopAmounts            // the current number, by job
	failed   []string               // the instances with an error, as JOB/INSTANCE
}

func newShopLedger() *shopLedger {
	return &shopLedger{
		counters: map[string]shopAmounts{"shop_orders_total": {}, "shop_revenue_total": {}, "shop_errors_total": {}},
		users:    shopAmounts{},
	}
}

func (l *shopLedger) addOrder(o processOptions, country string, cents int64) {
	key := counterKey(o.job, o.instance, country)
	l.counters["shop_orders_total"][key] += 100
	l.counters["shop_revenue_total"][key] += cents
}

func (l *shopLedger) addError(o processOptions) {
	l.counters["shop_errors_total"][counterKey(o.job, o.instance, "")] += 100
	l.failed = append(l.failed, o.job+"/"+o.instance)
}

// check waits until the totals and the active users equal the ledger.
func (s *shop) check(step string) {
	s.t.Helper()

	s.await("the totals after "+step, func() error { return s.compareTotals(s.runningNode()) })
	s.await("the active users after "+step, s.compareUsers)
}

// await polls a comparison twice per second, which leaves the CPU to other tests. It logs the last difference of a slow one.
func (s *shop) await(what string, compare func() error) {
	s.t.Helper()
	const pollInterval, slow = 500 * time.Millisecond, 5 * time.Second

	began := time.Now()
	var difference error
	for err := compare(); err != nil; err = compare() {
		require.Less(s.t, time.Since(began), patience, "%s: %v", what, err)
		difference = err
		time.Sleep(pollInterval)
	}

	if waited := time.Since(began); waited > slow {
		s.t.Logf("waited %.0f seconds for %s; the last difference: %v", waited.Seconds(), what, difference)
	}
}

// historicalGroup is an element of series in a response from /api/v1/metrics/historical.
type historicalGroup struct {
	Labels map[string]string
	Data   []struct{ Value float64 }
}

// getPlainJSON requests an endpoint below /api/v1/metrics.
func (s *shop) getPlainJSON(base, request string, into any) error {
	body, err := get(s.t.Context(), base+"/api/v1/metrics/"+request)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(body), into); err != nil {
		return fmt.Errorf("%w: %s", err, body)
	}
	return nil
}

func (s *shop) historical(base, parameters string) ([]historicalGroup, error) {
	var response struct{ Series []historicalGroup }
	err := s.getPlainJSON(base, "historical?"+parameters, &response)
	return response.Series, err
}

// compareTotals compares the ledger with the results of historical and of the query of a panel, for each instance and country.
func (s *shop) compareTotals(base string) error {
	for name, want := range s.ledger.counters {
		// The period includes the start of the old instances, whose earlier events still must not appear on any day.
		groups, err := s.historical(base, "agg=increase&by=job,instance,country&period=100d&granularity=1d&open=true&metric="+name)
		if err != nil {
			return err
		}

		got := shopAmounts{}
		for _, group := range groups {
			for _, point := range group.Data {
				got.addCounter(group.Labels, point.Value)
			}
		}
		if err := got.compare("the historical "+name, want); err != nil {
			return err
		}

		expr := fmt.Sprintf("sum by (job, instance, country) (exact_increase(%s[1d]))", name)
		if got, err = s.queryCounters(base, expr); err != nil {
			return err
		}
		if err := got.compare(expr, want); err != nil {
			return err
		}
	}
	return nil
}

func (s *shop) queryCounters(base, expr string) (shopAmounts, error) {
	var vector []struct {
		Metric map[string]string
		Value  [2]json.Number
	}
	if err := query(s.t.Context(), base, "query", url.Values{"query": {expr}}, &vector); err != nil {
		return nil, err
	}

	amounts := shopAmounts{}
	for _, sample := range vector {
		value, err := sample.Value[1].Float64()
		if err != nil {
			return nil, err
		}
		amounts.addCounter(sample.Metric, value)
	}
	return amounts, nil
}

// compareUsers compares the ledger with the current number of users in realtime and in historical. The test does not wait as
// long as the lookback, so it fails if stopped instances still count.
func (s *shop) compareUsers() error {
	var realtime struct {
		Metrics map[string]struct {
			Series []struct {
				Labels map[string]string
				Value  float64
			}
		}
	}
	if err := s.getPlainJSON(s.runningNode(), "realtime?metrics=shop_active_users&by=job", &realtime); err != nil {
		return err
	}

	got := shopAmounts{}
	for _, group := range realtime.Metrics["shop_active_users"].Series {
		got[group.Labels["job"]] = int64(group.Value)
	}
	if err := got.compare("realtime", s.ledger.users); err != nil {
		return err
	}

	got, err := s.highestUsers("period=1s&granularity=1s")
	if err != nil {
		return err
	}
	return got.compare("historical", s.ledger.users)
}

// highestUsers returns the highest point of each job in a response from historical.
func (s *shop) highestUsers(parameters string) (shopAmounts, error) {
	groups, err := s.historical(s.runningNode(), "metric=shop_active_users&by=job&"+parameters)

	users := shopAmounts{}
	for _, group := range groups {
		job := group.Labels["job"]
		for _, point := range group.Data {
			users[job] = max(users[job], int64(point.Value))
		}
	}
	return users, err
}

// checkPeakUsers checks the whole run. Two releases can overlap, because their instances are not collected simultaneously,
// but the third must not be added to them.
func (s *shop) checkPeakUsers() {
	for _, parameters := range []string{"open=true", "open=true&agg=max&reduce=sum"} {
		var got shopAmounts
		s.await("the users with "+parameters, func() (err error) {
			got, err = s.highestUsers(parameters)
			return err
		})

		for job, current := range s.ledger.users {
			require.Positive(s.t, got[job], "%s with %s", job, parameters)
			require.LessOrEqual(s.t, got[job], 2*current, "%s with %s", job, parameters)
		}
	}
}

// checkMonthlyCSV checks the request that the manual recommends. The test can span the end of a month, so it adds up the rows.
func (s *shop) checkMonthlyCSV() {
	const request = "/api/v1/metrics/historical?metric=shop_revenue_total&agg=increase&by=job,instance,country" +
		"&period=12M&granularity=1M&timezone=Europe/Berlin&open=true&format=csv"

	s.await("the monthly CSV file", func() error {
		body, err := get(s.t.Context(), s.runningNode()+request)
		if err != nil {
			return err
		}
		rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(body, "\ufeff"))).ReadAll()
		if err != nil || len(rows) == 0 {
			return fmt.Errorf("the response is not a CSV file: %s", body)
		}

		got := shopAmounts{}
		for _, row := range rows[1:] {
			fields := map[string]string{}
			for i, name := range rows[0] {
				fields[name] = row[i]
			}

			require.Regexp(s.t, `^\d+(\.\d\d?)?$`, fields["value"], "dollars and cents")
			value, err := strconv.ParseFloat(fields["value"], 64)
			require.NoError(s.t, err)
			got.addCounter(fields, value)
		}
		return got.compare("the CSV file", s.ledger.counters["shop_revenue_total"])
	})
}

// checkNoSpike checks that the rates of the old instances never include their earlier events, at any second of the run.
func (s *shop) checkNoSpike() {
	for _, function := range []string{"increase", "rate", "irate"} {
		expr := fmt.Sprintf(`max_over_time(%s(shop_orders_total{instance=~"old.*",country="DE"}[1m])[10m:1s])`, function)
		var vector []struct {
			Metric map[string]string
			Value  [2]json.Number
		}
		queryWhenAvailable(s.t, s.runningNode(), "query", url.Values{"query": {expr}}, &vector)
		require.Len(s.t, vector, len(s.old), expr)

		for _, sample := range vector {
			peak, err := sample.Value[1].Float64()
			require.NoError(s.t, err)
			require.Less(s.t, peak, oldCount/1000.0, "%s of %v", function, sample.Metric)
		}
	}
}

// checkAlerts waits until the alerts have fired for exactly the instances that had an error.
func (s *shop) checkAlerts() {
	want := slices.Sorted(slices.Values(s.ledger.failed))
	for _, name := range []string{"AnyError", "AnyErrorExact"} {
		s.await("the alert "+name, func() error {
			if got := s.alerted(name); !slices.Equal(got, want) {
				return fmt.Errorf("it fired for %v, want %v", got, want)
			}
			return nil
		})
	}
}
