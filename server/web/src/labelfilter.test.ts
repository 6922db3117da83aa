import { expect, test } from 'vitest'
import { labelFilter } from './labelfilter'

test.each(['I/O errors', 'say "hi"', 'code=500', 'C:\\ "full"\\'])('links find the name %s', name => {
  expect(labelFilter(name)({}, name)).toBe(true)
  const byLabel = labelFilter(`alertname=${JSON.stringify(name)}`)
  expect(byLabel({ alertname: name })).toBe(true)
  expect(byLabel({ alertname: `${name}2` })).toBe(false)
})

test('all words must match, including one with an unclosed quote', () => {
  expect(labelFilter('job="a b" "dis')({ job: 'a b' }, 'Disk')).toBe(true)
  expect(labelFilter('job="a b" cpu')({ job: 'a b' }, 'Disk')).toBe(false)
})
