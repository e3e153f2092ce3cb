//! `topic consume`: prints records from a given position or as a member of a consumer group.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal;
use std::pin::pin;

use anyhow::Context;
use clap::{Args, ValueEnum};
use cli::config::{group_id, topic_name};
use cli::offset_argument::OffsetArgument;
use cli::options::{ClusterArgs, IsolationArgs, OutputFormat, Session};
use cli::output::{is_closed_pipe, joined, tell};
use cli::stop::Stop;
use cli::topic::chosen_partitions;
use cli::topic::plugins::{Access, RemotePlugins, warn_if_bypassed};
use client::admin::OffsetSpec;
use client::group_member::Reset;
use client::{Chunk, GroupEvent, GroupMember, GroupMemberOptions, Isolation, OutOfRange, Tail, TailOptions};
use model::record_batch::Record;
use model::{ErrorCode, GroupId, Offset, TopicName, TopicPartition};

use super::by_schema::Decoder;
use super::record_format::{RecordFormat, envelope, write_readable};

const CONSUME_EXAMPLES: &str = "\
Examples:
  millstream topic consume orders --offset -10 --exit
  millstream topic consume orders --offset 2026-01-31T10:00:00Z -o json
  millstream topic consume orders --group billing --format '%k\\t%v\\n'";

/// Print records and wait for new ones.
///
/// Stops on SIGINT, SIGTERM or SIGHUP, or when standard output is closed. A group member first commits its offsets and
/// leaves the group.
#[derive(Args, Debug)]
#[command(after_help = CONSUME_EXAMPLES)]
pub(crate) struct ConsumeArgs {
    /// Topics to read.
    #[arg(required = true, value_parser = topic_name)]
    topics: Vec<TopicName>,
    /// Where to start: start (the default), end, an offset, -N (N records before the end), or a time.
    ///
    /// A time is RFC 3339 (UTC if it has no zone), a date, relative such as -90m, or @MILLISECONDS. With --group, only
    /// start and end are allowed, and they apply to partitions without a committed offset.
    #[arg(long, visible_alias = "from", value_name = "POSITION", allow_hyphen_values = true)]
    offset: Option<OffsetArgument>,
    /// Same as --offset start.
    #[arg(long, conflicts_with = "offset")]
    from_beginning: bool,
    /// Output format: text (the default), or json for one object per line with all fields of the record.
    #[arg(short, long, value_name = "FORMAT", allow_hyphen_values = true, value_parser = output_argument)]
    output: Vec<OutputArgument>,
    /// Partitions to read, separated by commas. Default: all.
    #[arg(short, long, value_name = "PARTITION", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
    /// Exit after this many records.
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Exit at the end of the partitions, or at an open transaction, instead of waiting for new records.
    #[arg(short, long)]
    exit: bool,
    /// Template for each record. Default: `%v\n`.
    ///
    /// Fields: %t topic, %p partition, %o offset, %T timestamp in milliseconds, %T{rfc3339} timestamp as a date, %k
    /// key, %v or %s value, %h headers, %K key length, %S value length. Keys and values can be encoded: %k{hex},
    /// %v{base64}. Escapes: \n, \t, \r, \0, \xHH.
    #[arg(short, long, value_name = "TEMPLATE", conflicts_with = "json")]
    format: Option<RecordFormat>,
    /// Same as --output json.
    #[arg(short, long)]
    json: bool,
    /// Print keys and values that have a registered schema as JSON. On a terminal, that is the default.
    #[arg(long)]
    schema: bool,
    /// Print keys and values as the topic's serdes decode them, through the HTTP API.
    #[arg(long)]
    plugins: bool,
    #[command(flatten)]
    api: cli::HttpArgs,
    /// Join this consumer group and commit the offsets of printed records.
    #[arg(short, long, value_name = "ID", value_parser = group_id, conflicts_with = "partitions")]
    group: Option<GroupId>,
    #[command(flatten)]
    isolation: IsolationArgs,
    /// Same as --isolation-level read_committed, which is the default.
    #[arg(long, conflicts_with = "isolation_level")]
    read_committed: bool,
}

/// `-o` also accepts a position, as in kcat and rpk. No position is the name of a format.
#[derive(Clone, Copy, Debug)]
enum OutputArgument {
    Format(OutputFormat),
    Position(OffsetArgument),
}

fn output_argument(text: &str) -> Result<OutputArgument, String> {
    if let Ok(format) = <OutputFormat as ValueEnum>::from_str(text, false) {
        return Ok(OutputArgument::Format(format));
    }
    text.parse::<OffsetArgument>()
        .map(OutputArgument::Position)
        .map_err(|error| format!("expected text or json; for a position, {error}"))
}

pub(crate) async fn run(cluster: &ClusterArgs, mut args: ConsumeArgs) -> anyhow::Result<()> {
    let session = &cluster.connect().await?;
    args.apply_output()?;
    let mut printer = Printer::new(&args, cluster)?;
    let plugins = tokio::select! {
        () = printer.stop.requested() => return Ok(()),
        found = plugins_of(cluster, session, &args) => found?,
    };
    printer.plugins = plugins;
    let mut without_end = tokio::select! {
        () = printer.stop.requested() => return Ok(()),
        found = partition_without_end(session, &args) => found,
    };
    match &args.group {
        Some(group) => consume_in_group(session, &args, group.clone(), &mut printer).await?,
        None => consume_from(session, &args, &mut printer).await?,
    }
    // A leader may have been elected during the read.
    if without_end.is_none() && !printer.is_done() {
        without_end = tokio::select! {
            biased;
            () = printer.stop.requested() => None,
            found = partition_without_end(session, &args) => found,
        };
    }
    match without_end.filter(|_| !printer.is_done()) {
        Some(partition) => anyhow::bail!(
            "{partition} has further records that cannot be read until enough replicas are in sync; see `millstream cluster \
             health`"
        ),
        None => Ok(()),
    }
}

/// Without `--plugins`, it only warns of them.
async fn plugins_of(
    cluster: &ClusterArgs,
    session: &Session,
    args: &ConsumeArgs,
) -> anyhow::Result<BTreeMap<TopicName, RemotePlugins>> {
    let mut found = BTreeMap::new();
    if args.plugins {
        for topic in &args.topics {
            found.insert(topic.clone(), RemotePlugins::find(&args.api, cluster, topic).await?);
        }
    } else {
        warn_if_bypassed(&args.api, cluster, session, &args.topics, Access::Read).await;
    }
    Ok(found)
}

/// Finds a partition in which `--exit` would stop early. A new leader serves only the records that it knows to be committed,
/// and it learns of the others from its followers.
async fn partition_without_end(session: &Session, args: &ConsumeArgs) -> Option<TopicPartition> {
    let (Session { client, context }, mut specs) = (session, BTreeMap::new());
    for name in args.topics.iter().filter(|_| args.exit) {
        // The read reports these errors.
        let topic = client.describe_topic(context, name).await.ok()?;
        for chosen in chosen_partitions(&topic, &args.partitions).ok()? {
            let state = topic.partition(chosen.partition)?;
            if state.leader.is_some() && state.in_sync_replicas.len() < state.replicas.len() {
                specs.insert(chosen, OffsetSpec::Latest);
            }
        }
    }
    let ends = client
        .list_available_offsets(context, &specs, Isolation::default())
        .await;
    let is_unknown =
        |end: &Result<_, client::Error>| end.as_ref().is_err_and(|it| it.code() == ErrorCode::OffsetNotAvailable);
    ends.into_iter()
        .find(|(_, end)| is_unknown(end))
        .map(|(partition, _)| partition)
}

impl ConsumeArgs {
    /// Moves the values of `-o` to the fields that they set.
    fn apply_output(&mut self) -> anyhow::Result<()> {
        if self.from_beginning {
            self.offset = Some(OffsetArgument::Start);
        }
        for argument in std::mem::take(&mut self.output) {
            match argument {
                OutputArgument::Format(format) => self.json |= format == OutputFormat::Json,
                OutputArgument::Position(position) => {
                    anyhow::ensure!(self.offset.is_none(), "the start position is given more than once");
                    self.offset = Some(position);
                }
            }
        }
        if self.json && self.format.is_some() {
            anyhow::bail!("--format cannot be used with --output json");
        }
        Ok(())
    }

    fn position(&self) -> OffsetArgument {
        self.offset.unwrap_or(OffsetArgument::Start)
    }

    /// `--exit` must not look as if it had printed everything.
    fn warn_if_held_back(&self, partition: &TopicPartition, end: Offset, high_watermark: Offset) {
        if self.exit && end < high_watermark {
            tell(&format!(
                "warning: an open transaction holds back the records of {partition} from offset {end} on"
            ));
        }
    }

    fn tail_options(&self) -> TailOptions {
        TailOptions {
            isolation: if self.read_committed {
                Isolation::ReadCommitted
            } else {
                self.isolation.isolation()
            },
            ..TailOptions::default()
        }
    }
}

/// Returns the chosen partitions that have a leader, and those that have none.
async fn partitions(session: &Session, args: &ConsumeArgs) -> anyhow::Result<[BTreeSet<TopicPartition>; 2]> {
    let (mut online, mut offline) = (BTreeSet::new(), BTreeSet::new());
    for name in &args.topics {
        let topic = session.client.describe_topic(&session.context, name).await?;
        for chosen in chosen_partitions(&topic, &args.partitions)? {
            match topic.partition(chosen.partition).and_then(|it| it.leader) {
                Some(_) => online.insert(chosen),
                None => offline.insert(chosen),
            };
        }
    }
    Ok([online, offline])
}

/// Reads the partitions that have a leader. The others are read by a second tail, once they all have one.
async fn consume_from(session: &Session, args: &ConsumeArgs, printer: &mut Printer) -> anyhow::Result<()> {
    let Session { client, context } = session;
    let [online, offline] = tokio::select! {
        () = printer.stop.requested() => return Ok(()),
        found = partitions(session, args) => found?,
    };
    for partition in &offline {
        tell(&format!(
            "warning: {partition} is offline; see `millstream cluster health`"
        ));
    }
    let open = |partitions: &BTreeSet<TopicPartition>, follows_topics: bool| {
        let starts = partitions.iter().map(|name| (name.clone(), args.position().start()));
        let mut options = args.tail_options();
        if follows_topics && args.partitions.is_empty() && !args.exit {
            for partition in online.union(&offline) {
                *options.followed_topics.entry(partition.topic.clone()).or_default() += 1;
            }
        }
        client.tail(context, starts.collect(), options)
    };
    let (mut opening, mut late) = (pin!(open(&offline, online.is_empty())), None);
    let mut tail = tokio::select! {
        () = printer.stop.requested() => return Ok(()),
        opened = open(&online, !online.is_empty()) => opened?,
    };
    let mut unfinished = &online | &offline;
    loop {
        let chunk = tokio::select! {
            biased;
            () = printer.stop.requested() => return Ok(()),
            Some(chunk) = next_chunk(&mut late) => chunk,
            chunk = tail.next(), if !online.is_empty() => chunk.context("the reader has stopped")?,
            // The wait for a leader can time out, which must not cut the other partitions short.
            opened = &mut opening, if late.is_none() && !offline.is_empty() && (!args.exit || unfinished == offline) => {
                late = Some(opened?);
                continue;
            }
        };
        let chunk = chunk.inspect_err(|error| args.position().explain(error))?;
        printer.print(&chunk.partition, &chunk.records).await?;
        if chunk.next >= chunk.end && unfinished.remove(&chunk.partition) && !printer.is_done() {
            args.warn_if_held_back(&chunk.partition, chunk.end, chunk.high_watermark);
        }
        if printer.is_done() || (args.exit && unfinished.is_empty()) {
            return Ok(());
        }
    }
}

async fn next_chunk(tail: &mut Option<Tail>) -> Option<Result<Chunk, client::Error>> {
    tail.as_mut()?.next().await
}

async fn consume_in_group(
    session: &Session,
    args: &ConsumeArgs,
    group: GroupId,
    printer: &mut Printer,
) -> anyhow::Result<()> {
    let reset = match args.position() {
        OffsetArgument::Start => Reset::Earliest,
        OffsetArgument::End => Reset::Latest,
        _ => anyhow::bail!("with --group, --offset must be start or end; use `group seek` for other positions"),
    };
    // A group accepts a subscription to a missing topic and assigns its partitions once it exists.
    for name in &args.topics {
        let described = tokio::select! {
            () = printer.stop.requested() => return Ok(()),
            described = session.client.describe_topic(&session.context, name) => described,
        };
        match described {
            Ok(_) => {}
            Err(error) if !args.exit && error.code() == ErrorCode::UnknownTopicOrPartition => {
                tell(&format!("warning: topic {name} does not exist; waiting for it"))
            }
            Err(error) => return Err(error.into()),
        }
    }
    let mut options = GroupMemberOptions::new(group, args.topics.iter().cloned().collect());
    options.reset = reset;
    options.tail = TailOptions {
        out_of_range: if reset == Reset::Earliest {
            OutOfRange::ToEarliest
        } else {
            OutOfRange::ToLatest
        },
        ..args.tail_options()
    };
    let mut member = GroupMember::new(session.client.clone(), session.context.clone(), options);
    let result = read_as_member(args, &mut member, printer).await;
    let left = member.leave().await.context("leaving the group");
    match result {
        // A closed pipe counts as success, so it must not hide a failed commit.
        Err(error) if is_closed_pipe(&error) => left,
        result => result.and(left),
    }
}

async fn read_as_member(args: &ConsumeArgs, member: &mut GroupMember, printer: &mut Printer) -> anyhow::Result<()> {
    let mut unfinished = BTreeSet::new();
    loop {
        let event = tokio::select! {
            biased;
            () = printer.stop.requested() => return Ok(()),
            event = member.next() => event?,
        };
        match event {
            GroupEvent::Assigned(partitions) => {
                if partitions.is_empty() {
                    tell("reading no partitions");
                } else {
                    tell(&format!("reading {}", joined(&partitions, ", ")));
                }
                unfinished = partitions;
            }
            GroupEvent::Records {
                partition,
                records,
                next,
                end,
                high_watermark,
            } => {
                let printed = printer.print(&partition, &records).await;
                if let Some(first_left) = records.get(*printed.as_ref().unwrap_or(&0)) {
                    member.take_back(&partition, first_left.offset);
                }
                printed?;
                if next >= end && unfinished.remove(&partition) && !printer.is_done() {
                    args.warn_if_held_back(&partition, end, high_watermark);
                }
            }
        }
        if printer.is_done() || (args.exit && unfinished.is_empty()) {
            return Ok(());
        }
    }
}

/// Prints records up to a count.
struct Printer {
    form: Form,
    plugins: BTreeMap<TopicName, RemotePlugins>,
    decoder: Option<Decoder>,
    /// Otherwise a record that cannot be decoded is shown as it is.
    must_decode: bool,
    left: Option<u64>,
    stop: Stop,
}

enum Form {
    Format(RecordFormat),
    Json,
    /// Values for a person to read.
    Terminal,
}

impl Printer {
    fn new(args: &ConsumeArgs, cluster: &ClusterArgs) -> anyhow::Result<Self> {
        let form = match &args.format {
            Some(format) if format.is_json() => Form::Json,
            Some(format) => Form::Format(format.clone()),
            None if args.json => Form::Json,
            None if std::io::stdout().is_terminal() => Form::Terminal,
            None => Form::Format(r"%v\n".parse::<RecordFormat>().map_err(anyhow::Error::msg)?),
        };
        Ok(Printer {
            decoder: (args.schema || matches!(form, Form::Terminal)).then(|| Decoder::new(args.api.clone(), cluster)),
            must_decode: args.schema,
            plugins: BTreeMap::new(),
            form,
            left: args.count,
            stop: Stop::on_signal_or_closed_output()?,
        })
    }

    fn is_done(&self) -> bool {
        self.left == Some(0)
    }

    /// With an error, `records` ends before the record that has caused it.
    async fn decode(&mut self, partition: &TopicPartition, records: &mut Cow<'_, [Record]>) -> anyhow::Result<()> {
        let Some(decoder) = &mut self.decoder else {
            return Ok(());
        };
        for (index, record) in records.to_mut().iter_mut().enumerate() {
            let Err(error) = decoder.decode(&partition.topic, record).await else {
                continue;
            };
            let error = error.context(format!("cannot decode offset {} of {partition}", record.offset));
            if self.must_decode {
                records.to_mut().truncate(index);
                anyhow::bail!("{error:#}; start after that offset, or leave out --schema to print the bytes");
            }
            tell(&format!("warning: {error:#}; printing the bytes from here on"));
            self.decoder = None;
            break;
        }
        Ok(())
    }

    /// Prints records up to the remaining count and returns how many were printed.
    async fn print(&mut self, partition: &TopicPartition, records: &[Record]) -> anyhow::Result<usize> {
        let wanted = self
            .left
            .map_or(usize::MAX, |left| usize::try_from(left).unwrap_or(usize::MAX));
        let mut records = Cow::Borrowed(&records[..records.len().min(wanted)]);
        let index = partition.partition.get();
        let mut buffer: Vec<u8> = Vec::new();
        let by_serdes = match self.plugins.get(&partition.topic) {
            Some(plugins) => plugins.decode(partition, records.to_mut()).await,
            None => Ok(()),
        };
        let decoded = self.decode(partition, &mut records).await.and(by_serdes);
        for record in records.iter() {
            match &self.form {
                Form::Format(format) => format.write(&mut buffer, &partition.topic, index, record),
                Form::Terminal => write_readable(&mut buffer, record.value.as_deref().unwrap_or_default()),
                Form::Json => {
                    serde_json::to_writer(&mut buffer, &envelope(&partition.topic, index, record))?;
                    buffer.push(b'\n');
                }
            }
        }
        self.stop.print(buffer).await?;
        if let Some(left) = &mut self.left {
            *left -= u64::try_from(records.len()).unwrap_or(*left);
        }
        decoded.map(|()| records.len())
    }
}
