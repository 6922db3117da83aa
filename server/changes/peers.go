package changes

import (
	"math"
	"slices"
	"unsafe"
)

const (
	// A new series can differ from its peers much more than a series from its own past, because it has
	// another share of the load and is still warming up.
	newcomerCaution = 4
	// sizeResolution makes a single series that appears or ends a clear change.
	sizeResolution = 0.3
	// sizeCaution is less than 1, because the usual number of series is known exactly.
	sizeCaution = 0.5
	// newCounterResolution is the number of new counters that score 0.5 even if they do not increase. Many
	// libraries create a counter when its first event occurs.
	newCounterResolution = 10
	// settleSteps is the time in which all targets are scraped for the first time.
	settleSteps = 2
	// briefSteps is the time that a pod may take to start or to be replaced.
	briefSteps = maxSelectedSteps / 4
)

// peerGroup summarizes the series of a metric that have the same identity.peers. It detects the series that appear
// or end, and recognizes when one merely replaces another.
type peerGroup struct {
	workload uint64 // see identity
	isPod    bool
	// isCounted is false if the series lack a value whenever there are no observations.
	isCounted bool
	permanent int // series that have a value in every step

	// usual spans the usual ranges of the established series, which have enough history for their own.
	usual       usualRange
	established int
	measure     measure // of those series

	churn *churn // nil if all series are permanent
}

// churn describes the series of a group that are not permanent.
type churn struct {
	present         steps // number of series
	appeared, ended int   // series that did so after the baseline
	// gained and lost are the series whose presence in the selected range differs most from the baseline.
	gained, lost example
	// highest and lowest are the extremes among the series that are not established.
	highest, lowest newcomer
	members         []*member // only if each series has its own row
}

type example struct {
	key    []byte
	weight float64
	first  int // step
}

type newcomer struct {
	key    []byte
	level  float64 // in the selected range
	signal *signal // nil if there is no such series
}

// churnBytes returns the maximum memory of a churn whose series have keys like this one.
func churnBytes(key []byte) int {
	return int(unsafe.Sizeof(churn{})+2*unsafe.Sizeof(signal{})) + 4*len(key)
}

// add includes a series. Unless it is permanent, p.churn must be set.
func (p *peerGroup) add(g *grid, key []byte, s *signal) {
	if s.isEstablished {
		p.addEstablished(s.measure, s.usual)
	} else {
		p.churn.addNewcomer(g, key, s)
	}
	if s.isPermanent {
		p.permanent++
	} else {
		p.churn.addPresence(g, key, s)
	}
}

// addEstablished includes the usual range of a series.
func (p *peerGroup) addEstablished(m measure, u usualRange) {
	if p.established == 0 {
		p.measure = m
		p.usual = u
	}
	if m != p.measure {
		return
	}
	p.established++
	p.usual.low = min(p.usual.low, u.low)
	p.usual.high = max(p.usual.high, u.high)
	p.usual.level += (u.level - p.usual.level) / float64(p.established)
}

// addPresence includes a series that is not permanent.
func (c *churn) addPresence(g *grid, key []byte, s *signal) {
	for i, covered := range s.coverage[:g.size()] {
		c.present[i] += covered
	}
	if s.first >= baselineSteps {
		c.appeared++
	} else if s.last >= baselineSteps && s.last < g.size()-1 { // A series cannot be its own replacement.
		c.ended++
	}

	gained, lost := presenceChange(g, s)
	if gained > c.gained.weight {
		c.gained = example{slices.Clone(key), gained, s.first}
	}
	if lost > c.lost.weight {
		c.lost = example{slices.Clone(key), lost, s.first}
	}
}

// presenceChange returns the extent, from 0 to 1, to which a series appeared or ended in the selected range.
func presenceChange(g *grid, s *signal) (gained, lost float64) {
	before, _ := mean(s.coverage[:baselineSteps])
	during, _ := mean(g.selection(&s.coverage))
	return during * (1 - before), before * (1 - during)
}

// addNewcomer includes a series that is not established.
func (c *churn) addNewcomer(g *grid, key []byte, s *signal) {
	level, n := mean(g.selection(&s.values))
	if n == 0 {
		return
	}
	if c.highest.signal == nil || level > c.highest.level {
		c.highest = newcomer{slices.Clone(key), level, new(*s)}
	}
	if c.lowest.signal == nil || level < c.lowest.level {
		c.lowest = newcomer{slices.Clone(key), level, new(*s)}
	}
}

// ordinaryChurn is the extent to which the groups of a metric changed during the baseline.
type ordinaryChurn struct {
	from int // the first step at which the absence of a series is meaningful
	// The numbers of series by which a group appeared, ended, or otherwise varied.
	appeared, ended, varied extreme
	rate                    float64         // the average of the highest usual rates of the groups
	workloads               map[uint64]bool // that have established series
}

// ordinaryChurnOf examines the groups of a metric. firstStep is the first step in which it has a series.
func ordinaryChurnOf(groups []*peerGroup, firstStep int) *ordinaryChurn {
	o := &ordinaryChurn{workloads: map[uint64]bool{}}
	if firstStep > 0 && hasHistory(firstStep) { // The history of the metric begins within the baseline.
		o.from = min(firstStep+settleSteps, baselineSteps-1)
	}
	for _, e := range []*extreme{&o.appeared, &o.ended, &o.varied} {
		e.add(0)
	}
	var rates []float64
	for _, p := range groups {
		if p.measure == measureRate {
			rates = append(rates, p.usual.high)
		}
		if p.established > 0 {
			o.workloads[p.workload] = true
		}
		if p.churn != nil {
			o.add(p)
		}
	}
	o.rate, _ = mean(rates)
	return o
}

func (o *ordinaryChurn) add(p *peerGroup) {
	present := p.churn.present[o.from:baselineSteps]
	low, high := bounds(present)
	o.varied.add(high - low)
	if p.permanent > 0 || len(present) <= briefSteps {
		return
	}
	if p.isPod { // Brief changes are not scored, so they must not hide lasting ones.
		high = slices.Sorted(slices.Values(present))[len(present)-1-briefSteps]
	}
	if slices.Max(p.churn.present[baselineSteps-1:firstSelected]) == 0 {
		o.ended.add(high)
	}
	if slices.Max(present[:briefSteps]) == 0 && high > 0 {
		o.appeared.add(high)
	}
}

// findings returns the changes that are due to series that appeared or ended. Their scores may be insignificant.
func (p *peerGroup) findings(g *grid, ordinary *ordinaryChurn) (list []*finding) {
	if p.churn == nil {
		return nil
	}
	if p.isCounted {
		list = append(list, p.compareSize(g, ordinary))
	}
	list = append(list, p.compareNewcomer(g, &p.churn.highest, ordinary))
	if p.churn.lowest.level != p.churn.highest.level {
		list = append(list, p.compareNewcomer(g, &p.churn.lowest, ordinary))
	}
	return slices.DeleteFunc(list, func(f *finding) bool { return f == nil })
}

// compareSize scores the number of series. Replacements and the ordinary churn of the metric widen its usual range.
func (p *peerGroup) compareSize(g *grid, ordinary *ordinaryChurn) *finding {
	c := p.churn
	f := &finding{measure: measureSeries}
	for i, n := range c.present {
		f.values[i] = n + float64(p.permanent)
		if i < ordinary.from {
			f.values[i] = math.NaN()
		}
	}
	u, ok := usualRangeOf(&f.values)
	if !ok {
		return nil
	}
	fewest, most := bounds(g.selection(&f.values))
	more, fewer := ordinary.varied.value(), ordinary.varied.value()
	if u.high == 0 {
		more = ordinary.appeared.value()
	}
	if fewest == 0 {
		fewer = ordinary.ended.value()
	}
	replaced := float64(min(c.appeared, c.ended))
	u.high = max(u.high, u.level+max(more, replaced))
	u.low = min(u.low, u.level-max(fewer, replaced))
	u.caution = sizeCaution

	resolution := sizeResolution
	f.before = math.Round(u.level)
	if most-u.high > u.low-fewest {
		f.key = c.gained.key
		f.appearedAt = c.gained.first
		f.during = max(1, math.Round(most)) // A new series can cover only a small part of a step.
		if c.highest.signal != nil && c.highest.signal.measure == measureRate {
			resolution = newCounterResolution
		}
	} else {
		f.key = c.lost.key
		f.during = math.Round(fewest)
	}
	if f.key == nil {
		return nil
	}
	f.series = max(1, int(math.Abs(f.during-f.before)))
	if f.before == 0 { // The series are new.
		f.before = math.NaN()
	}

	f.pattern = u.compare(g.selection(&f.values), resolution, 0)
	f.score = p.score(g, &f.pattern)
	return f
}

// compareNewcomer scores a new series against its peers. A counter without peers is scored as if its rate had
// been 0, because many are created by their first event. That rate was never measured, so it is not reported.
func (p *peerGroup) compareNewcomer(g *grid, n *newcomer, ordinary *ordinaryChurn) *finding {
	if n.signal == nil {
		return nil
	}
	s := n.signal
	f := &finding{key: n.key, measure: s.measure, values: s.values, during: n.level, series: 1, appearedAt: s.first}
	switch {
	case p.established > 0 && p.measure == s.measure:
		u := p.usual
		u.caution = newcomerCaution
		f.before = u.level
		f.isFromPeers = true
		f.pattern = u.compare(g.selection(&s.values), s.resolution, seriesTolerance)
		f.score = p.score(g, &f.pattern)
	case p.established == 0 && s.measure == measureRate && baselineSteps-ordinary.from > minBaselineSteps+settleSteps:
		u := usualRange{caution: newcomerCaution}
		f.before = math.NaN()
		f.isNewToWorkload = ordinary.workloads[p.workload]
		if !f.isNewToWorkload { // A new workload is compared with the existing ones.
			u.high = ordinary.rate
		}
		f.pattern = u.compare(g.selection(&s.values), s.resolution, seriesTolerance)
		f.score = f.pattern.score(g.selected)
	default:
		return nil
	}
	return f
}

// score ignores the brief changes that occur whenever a pod starts or stops.
func (p *peerGroup) score(g *grid, scores *pattern) float64 {
	if p.isPod {
		return scores.lastingScore(g.selected)
	}
	return scores.score(g.selected)
}
