import { expect, test } from 'vitest'
import { operandsOf } from './operands'

test.each([
  ['a > 1', ['a']],
  ['1 < rate(a[5m] offset 1h)', ['rate(a[5m] offset 1h)']],
  ['a / b > 0.9', ['a / b']],
  ['a > b', ['(a) > bool  (b)']],
  ['a >= on (job) group_left b', ['(a) >= bool  on (job) group_left () (b)']],
  ['a > 1 and b / c > 2', ['(a) and (b / c)']],
  ['a > 1 unless b > 2', ['a']],
  ['count by (job) (up == 0) / 2 > 3', ['(count by (job) (up)) / (2)']],
  ['max_over_time((a > 1)[1h:1m] offset 5m)', ['max_over_time ((a)[1h:1m] offset 5m)']],
  ['a > 1 or b / c > 2 or d', ['a', 'b / c', 'd', '((a) or (b / c)) or (d)']],
  ['(a / b or vector(0)) > 1', ['a / b', 'vector(0)', 'a / b or vector(0)']],
  ['a > scalar(b / c)', ['b / c', 'a']],
  ['absent(up{job="x"}) and b > 1', ['(absent(strandline_no_such_metric{job="x"})) and (b)']],
  ['absent(a / b)', ['vector(1)']],
])('the operands of %s', (expr, want) => {
  expect(operandsOf(expr)?.map(o => o.query)).toEqual(want)
})

test('an invalid expression has unknown operands', () => {
  expect(operandsOf('a >')).toBeNull()
})
