// Maps time to pixels. Every moment has a place on the axis: its true time, its number, or in between: folded time,
// in which a long pause is wider than a short one but still fits the screen.

class Scale {
  constructor(run) {
    this.run = run;
    this.times = mapped(Float64Array, run.moments, (record) => run.at[record]);
    this.places = new Float64Array(run.moments.length);
    // A window of recordings may begin hours after time 0.
    this.origin = run.head.recordings ? this.times[0] : 0;
    this.mode = 'folded';
    this.left = 0;
    this.width = 1000;
    this.zoom = 1; // Pixels per unit of place.
    this.asked = { range: null, left: this.left, zoom: this.zoom };
  }

  /** Lays the axis out anew; hidden moments take no room, except in true time. */
  lay(shown) {
    const { times, places, mode } = this;
    let place = 0, before = -1;
    for (let k = 0; k < times.length; k++) {
      if (mode === 'time') { places[k] = (times[k] - this.origin) / 1e3; continue; }
      if (shown[k]) {
        const gap = before < 0 ? 0 : times[k] - times[before];
        place += before < 0 ? 0 : mode === 'even' ? 1 : 0.22 + 0.3 * Math.log2(1 + gap / 5e3);
        before = k;
      }
      places[k] = place;
    }
  }

  get length() { return Math.max(this.places[this.places.length - 1] || 0, 1e-9); }

  /** The last moment at or before a time. */
  momentAt(time) {
    let low = 0, high = this.times.length;
    while (low < high) { const mid = (low + high) >> 1; if (this.times[mid] <= time) low = mid + 1; else high = mid; }
    return Math.max(0, low - 1);
  }

  placeOfTime(time) {
    if (this.mode === 'time') return (time - this.origin) / 1e3;
    const k = this.momentAt(time), next = Math.min(k + 1, this.times.length - 1);
    const gap = this.times[next] - this.times[k];
    const part = gap > 0 ? Math.max(0, Math.min(1, (time - this.times[k]) / gap)) : 0;
    return this.places[k] + part * (this.places[next] - this.places[k]);
  }

  /** The first moment whose place is at or behind `place`. */
  momentAtPlace(place) {
    let low = 0, high = this.places.length;
    while (low < high) { const mid = (low + high) >> 1; if (this.places[mid] < place) low = mid + 1; else high = mid; }
    return low;
  }

  timeAtX(x) {
    const place = this.left + x / this.zoom;
    if (this.mode === 'time') return this.origin + place * 1e3;
    const k = Math.min(this.momentAtPlace(place), this.times.length - 1), before = Math.max(0, k - 1);
    const gap = this.places[k] - this.places[before];
    const part = gap > 0 ? Math.max(0, Math.min(1, (place - this.places[before]) / gap)) : 1;
    return this.times[before] + part * (this.times[k] - this.times[before]);
  }

  xOfPlace(place) { return (place - this.left) * this.zoom; }
  xOfMoment(k) { return this.xOfPlace(this.places[k]); }
  xOfRecord(record) { return this.xOfMoment(this.run.momentOf[record]); }
  xOfTime(time) { return this.xOfPlace(this.placeOfTime(time)); }

  get minimum() { return (this.width - 2 * MARGIN) / this.length; }

  clamp() {
    const most = this.mode === 'time' ? 400 : 260;
    this.zoom = Math.max(this.minimum, Math.min(this.zoom, Math.max(most, this.minimum)));
    const room = MARGIN / this.zoom;
    const farthest = Math.max(-room, this.length + room - this.width / this.zoom);
    this.left = Math.max(-room, Math.min(this.left, farthest));
  }

  fit() {
    this.zoom = this.minimum;
    this.left = -MARGIN / this.zoom;
    this.clamp();
    this.asked = { range: null, left: this.left, zoom: this.zoom };
  }

  zoomAt(x, factor) {
    const place = this.left + x / this.zoom;
    this.zoom *= factor;
    this.clamp();
    this.left = place - x / this.zoom;
    this.clamp();
  }

  /**
   * The edges of the screen as fractional numbers of moments, which no filter changes; null for the whole run. Until the
   * next pan or zoom it is the range that was asked for, even if a filter has left nothing of it.
   */
  range() {
    const { left, zoom, places, asked } = this;
    if (asked.left === left && asked.zoom === zoom) return asked.range;
    if (zoom <= this.minimum) return null;
    return [left, left + this.width / zoom].map((place) => {
      const k = this.momentAtPlace(place);
      if (k === 0 || k === places.length) return k ? k - 1 + place - places[k - 1] : place - places[0];
      return k - (places[k] - place) / (places[k] - places[k - 1]);
    });
  }

  /** Shows a result of `range`. */
  show(range) {
    const { places } = this, last = places.length - 1;
    const placeOf = (edge) => {
      const k = Math.max(0, Math.min(Math.floor(edge), last));
      return places[k] + (edge - k) * (edge < 0 || k === last ? 1 : places[k + 1] - places[k]);
    };
    if (range) this.frame(...range.map(placeOf)); else this.fit();
    this.asked = { range, left: this.left, zoom: this.zoom };
  }

  centre(place) { this.left = place - this.width / 2 / this.zoom; this.clamp(); }

  /** Shows from one place to another. */
  frame(from, to) {
    this.zoom = this.width / Math.max(to - from, 1e-9);
    this.clamp();
    this.centre((from + to) / 2);
  }
}

const MARGIN = 40;
