import { parser as prometheusParser } from '@prometheus-io/lezer-promql'

/** The only function that Prometheus lacks. */
export const exactIncrease = 'exact_increase'

type Config = Parameters<typeof prometheusParser.configure>[0]
type Specializer = NonNullable<Config['specializers']>[number]['from']

/** An entry of the generated parser. get returns twice the term of a name, plus a flag. */
interface SpecializerSpec { extend?: boolean, external?: Specializer, get: (name: string) => number }

// The grammar lists its functions, and its package exports neither their terms nor the specializers that could add one.
const { specializerSpecs } = prometheusParser as unknown as { specializerSpecs: SpecializerSpec[] }
const increaseTerm = (specializerSpecs.find(spec => !spec.external)?.get('increase') ?? -1) >> 1

/** Makes Prometheus' grammar parse exact_increase like increase. */
export const dialect: Config = {
  specializers: specializerSpecs.flatMap(({ extend, external }) => extend && external
    ? [{ from: external, to: (name, stack) => name === exactIncrease ? increaseTerm : external(name, stack) }]
    : []),
}

/** Parses the PromQL that the server accepts. */
export const parser = prometheusParser.configure(dialect)
