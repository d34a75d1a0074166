import uPlot from 'uplot';

const SPAN_S = 300;
const NUMBER = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/**
 * A line chart over time. Each line has a caption: an HTML element that shows the line's latest value. The
 * caption's CSS class selects the line's colour.
 */
export class Chart {
  readonly #captions: readonly HTMLElement[];
  readonly #plot: uPlot;
  #samples: readonly { readonly timeS: number; readonly values: readonly (number | null)[] }[] = [];

  constructor(place: HTMLElement, captions: readonly HTMLElement[]) {
    const color = (name: string) => (): string => getComputedStyle(place).getPropertyValue(`--${name}`);
    const size = (): { width: number; height: number } => ({
      width: place.clientWidth,
      height: place.clientHeight,
    });
    const axis = {
      font: `11px ${getComputedStyle(place).fontFamily}`,
      stroke: color('quiet'),
      grid: { stroke: color('line'), width: 1 },
      ticks: { show: false },
    };
    const options: uPlot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { show: false },
      scales: { y: { range: (_plot, _min, max) => [0, Math.max(10, 1.1 * max)] } },
      axes: [
        { ...axis, size: 24, space: 90, values: '{HH}:{mm}:{ss}' },
        { ...axis, size: 36, space: 24, values: (_plot, ticks) => ticks.map((tick) => NUMBER.format(tick)) },
      ],
      series: [
        {},
        ...captions.map(({ className }) => ({
          stroke: color(className),
          fill: () => `${color(className)()}1a`,
          width: 2,
          points: { show: false },
        })),
      ],
    };
    this.#captions = captions;
    this.#plot = new uPlot(options, [[], ...captions.map(() => [])], place);
    new ResizeObserver(() => this.#plot.setSize(size())).observe(place);
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => this.#plot.redraw());
  }

  /** Appends one point to each line. A null value means that the point is unknown. */
  add(values: readonly (number | null)[]): void {
    const nowS = Date.now() / 1_000;
    const samples = (this.#samples = [
      ...this.#samples.filter(({ timeS }) => timeS > nowS - SPAN_S && timeS < nowS),
      { timeS: nowS, values },
    ]);
    this.#plot.setData(
      [
        samples.map(({ timeS }) => timeS),
        ...values.map((_, line) => samples.map((sample) => sample.values[line])),
      ],
      false,
    );
    this.#plot.setScale('x', { min: Math.min(samples[0]!.timeS, nowS - 10), max: nowS });
    for (const [line, value] of values.entries()) {
      this.#captions[line]!.textContent = value === null ? '–' : NUMBER.format(value);
    }
  }
}
