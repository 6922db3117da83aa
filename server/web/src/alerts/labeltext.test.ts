import { expect, test } from 'vitest'
import { labelText, parseLabels } from './labeltext'

test.each(['team=shop env=prod', 'team=shop,env=prod', ' {team="shop", env="prod"} '])('%s has two labels', text => {
  expect(parseLabels(text)).toEqual({ team: 'shop', env: 'prod' })
})

test.each(['team=shop;env=prod', 'team=my shop', 'team=a team=b', 'team!=shop', 'team=~shop', 'team: shop', 'team="shop', "team='shop'"])('%s is rejected', text => {
  expect(parseLabels(text)).toBeNull()
})

test('formatted labels keep their values', () => {
  const labels = { a: '', b: 'x, y=z', c: '"quoted" \\', d: 'Zürich', e: '~{1}', f: 'two\nlines', g: 'plain-1' }
  expect(parseLabels(labelText(labels))).toEqual(labels)
  expect(parseLabels(labelText({}))).toEqual({})
})
