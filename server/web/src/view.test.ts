import { expect, test } from 'vitest'
import { keepQueries, parseView, withRelatedQuery } from './view'

const view = parseView(new URLSearchParams('g0.expr=&g1.expr=a&g1.limit=5&g2.expr=b&g2.axis=own'))

test('queries keep their settings when another is removed', () => {
  expect(keepQueries(view, (_, i) => i !== 0)).toMatchObject({ queries: ['a', 'b'], limits: [5, null], ownAxes: [false, true] })
})

test('a related query has its own axis, and is added only once', () => {
  expect(withRelatedQuery(withRelatedQuery(view, 'c'), 'c')).toMatchObject({ queries: ['a', 'b', 'c'], limits: [5, null, null], ownAxes: [false, true, true] })
})
