//! [`Table`]: encodes several metrics of the same rows.

use crate::informers::workqueue::stats::{BUCKETS, Durations};
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use std::collections::BTreeMap;
use std::fmt;

pub(crate) type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Encodes metrics of the same rows. Rows with equal labels become one series, because Prometheus drops duplicates.
pub(crate) struct Table<'a, 'e, T> {
    out: &'a mut DescriptorEncoder<'e>,
    series: BTreeMap<Labels<'a>, Vec<T>>,
}

impl<'a, 'e, T> Table<'a, 'e, T> {
    pub(crate) fn new(out: &'a mut DescriptorEncoder<'e>, rows: impl IntoIterator<Item = (Labels<'a>, T)>) -> Self {
        let mut series = BTreeMap::<_, Vec<T>>::new();
        rows.into_iter().for_each(|(labels, row)| series.entry(labels).or_default().push(row));
        Table { out, series }
    }

    /// The encoder appends `_total` to the name.
    pub(crate) fn counter(&mut self, name: &str, help: &str, value: impl Fn(&T) -> u64) -> fmt::Result {
        let mut out = self.out.encode_descriptor(name, help, None, MetricType::Counter)?;
        self.series.iter().try_for_each(|(labels, rows)| {
            ConstCounter::new(rows.iter().map(&value).sum::<u64>()).encode(out.encode_family(labels)?)
        })
    }

    pub(crate) fn sum(&mut self, name: &str, help: &str, value: impl Fn(&T) -> f64) -> fmt::Result {
        self.gauge(name, help, |total, row| total + value(row))
    }

    pub(crate) fn max(&mut self, name: &str, help: &str, value: impl Fn(&T) -> f64) -> fmt::Result {
        self.gauge(name, help, |most, row| most.max(value(row)))
    }

    pub(crate) fn histogram(&mut self, name: &str, help: &str, value: impl Fn(&T) -> Durations) -> fmt::Result {
        let mut out = self.out.encode_descriptor(name, help, None, MetricType::Histogram)?;
        for (labels, rows) in &self.series {
            let mut seconds = 0.0;
            let mut buckets: Vec<(f64, u64)> =
                BUCKETS.into_iter().chain([f64::INFINITY]).map(|bound| (bound, 0)).collect();
            for durations in rows.iter().map(&value) {
                seconds += durations.seconds;
                for ((_, total), count) in buckets.iter_mut().zip(durations.counts) {
                    *total += count;
                }
            }
            let count = buckets.iter().map(|(_, count)| count).sum();
            out.encode_family(labels)?.encode_histogram::<NoLabelSet>(seconds, count, &buckets, None)?;
        }
        Ok(())
    }

    fn gauge(&mut self, name: &str, help: &str, fold: impl Fn(f64, &T) -> f64) -> fmt::Result {
        let mut out = self.out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        self.series
            .iter()
            .try_for_each(|(labels, rows)| out.encode_family(labels)?.encode_gauge(&rows.iter().fold(0.0, &fold)))
    }
}
