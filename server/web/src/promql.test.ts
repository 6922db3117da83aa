import { expect, test } from 'vitest'
import { parser } from './promql'

/** Returns the names of the syntax nodes of a query. */
function tree(query: string): string[] {
  const names: string[] = []
  parser.parse(query).iterate({ enter: ({ name }) => { names.push(name) } })
  return names
}

test('exact_increase parses like increase, and remains a valid name', () => {
  expect(tree('sum by (country) (exact_increase(x[1d]))')).toEqual(tree('sum by (country) (increase(x[1d]))'))
  expect(tree('exact_increase{a="b"}')).toEqual(tree('x{a="b"}'))
})
