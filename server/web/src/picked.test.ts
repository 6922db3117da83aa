import { expect, test } from 'vitest'
import { limit } from './limit'
import { alertSeries, shownOf } from './picked'
import { assemble, Result } from './result'

/** Returns the pods that Explore shows, if it keeps 10 of 30 series and draws 5. */
function shownPods(picked: string): (string | undefined)[] {
  const pinned = alertSeries(picked)
  const result = new Result(1, 10, pinned)
  result.put(1, Array.from({ length: 30 }, (_, i) => [result.intern({ pod: `p${i}` }), String(100 - i)]))
  expect(result.steps.get(1000)?.series.length).toBeLessThanOrEqual(20)
  return shownOf(limit(assemble([result], () => '', 1, 1, 1).rows, 5, 'highest', r => pinned(r.labels)).top, picked).map(r => r.labels.pod)
}

test.each(['p1', 'p7', 'p29'])("an alert's link shows %s regardless of the series limits", pod => {
  expect(shownPods(JSON.stringify({ pod, severity: 'page' }))).toEqual([pod])
})

test.each(['', '{"pod":', '{"other":"label"}'])('the selection %j shows the highest series', picked => {
  expect(shownPods(picked)).toEqual(['p0', 'p1', 'p2', 'p3', 'p4'])
})
