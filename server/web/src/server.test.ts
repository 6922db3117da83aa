import { expect, test, vi } from 'vitest'
import { labelValuesPath } from './server'

vi.mock('./address', () => ({ base: '/' }))

test('the path of label values escapes a name that is not a plain path segment', () => {
  expect(labelValuesPath('job_name')).toBe('label/job_name/values')
  expect(labelValuesPath('app.kubernetes.io/part_of')).toBe('label/U__app_2e_kubernetes_2e_io_2f_part__of/values')
  expect(labelValuesPath('U__😀')).toBe('label/U__U_____1f600_/values')
})
