//! `ringlane completion`: a shell's script, and the names that the script asks for.

use clap::{Args, Command, Parser};
use clap_complete::Shell;
use ringlane_client::{Admin, Client};
use ringlane_command::connect::Connect;
use ringlane_command::failure::{Failure, Named};
use ringlane_command::output::{print, print_line};
use ringlane_command::{hint, profiles};

use super::names::{self, Kind, Wanted};

/// Bash splits its own words at `:` and `=`, so this splits the line again. A client chooses the
/// name of its group, so names are quoted.
const BASH: &str = r#"
_ringlane_names() {
    local line=${COMP_LINE:0:COMP_POINT} name words
    read -ra words <<<"$line"
    [[ $line == *[[:space:]] ]] && words+=("")
    COMPREPLY=()
    while IFS= read -r name; do
        printf -v name %q "$name"
        COMPREPLY+=("$name")
    done < <("${1/#\~/$HOME}" completion bash -- "${words[@]}" 2>/dev/null)
    if [[ ${#COMPREPLY[@]} -eq 0 ]]; then
        _ringlane "$@"
    elif [[ ${COMPREPLY[0]} == *= ]]; then
        compopt -o nospace 2>/dev/null
    fi
    return 0
}
complete -F _ringlane_names -o bashdefault -o default ringlane
"#;

/// Takes the place of the end of the generated script, from [`ZSH_END`] on.
const ZSH: &str = r#"_ringlane() {
    local -a names
    names=(${(f)"$(${(Q)words[1]/#\~/$HOME} completion zsh -- \
        "${(@Q)words[1,CURRENT-1]}" "$PREFIX" 2>/dev/null)"})
    if (( ! $#names )); then
        _ringlane_options "$@"
        return
    fi
    compset -P '--[^=]#='
    if [[ $names[1] == *= ]]; then
        compadd -S '' -a names
    else
        compadd -a names
    fi
}

if [ "$funcstack[1]" = "_ringlane" ]; then
    _ringlane "$@"
else
    (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
    compdef _ringlane ringlane
fi
"#;
const ZSH_END: &str = "if [ \"$funcstack[1]\"";

/// After an option, fish offers only what is declared for that option.
const FISH: &str = r#"
function __fish_ringlane_names
    set -l last (commandline -ct)
    ringlane completion fish -- (commandline -opc) "$last" 2>/dev/null
end
complete -c ringlane -n 'count (__fish_ringlane_names) >/dev/null' -f -a '(__fish_ringlane_names)'
complete -c ringlane -n 'count (__fish_ringlane_names) >/dev/null' -x -a '(__fish_ringlane_names)' \
    -s c -s g -l config -l from-group -l group -l profile -l set -l topic -l unset
"#;

/// Print a completion script for a shell.
///
/// In bash, zsh and fish it also completes the names of topics, groups, settings and profiles.
#[derive(Args)]
#[command(after_help = "Examples:
  source <(ringlane completion bash)
  ringlane completion zsh > \"${fpath[1]}/_ringlane\"
  ringlane completion fish > ~/.config/fish/completions/ringlane.fish")]
pub struct Completion {
    /// The shell.
    shell: Shell,
    /// Print the names that complete this command line. The completion scripts use this.
    #[arg(last = true, hide = true)]
    words: Vec<String>,
    #[arg(skip)]
    topic_settings: Vec<&'static str>,
    #[arg(skip)]
    broker_settings: Vec<&'static str>,
}

#[derive(Parser)]
struct Cluster {
    #[command(flatten)]
    connect: Connect,
}

impl Completion {
    /// Supplies the names of settings, which are completed without a cluster.
    #[must_use]
    pub fn with_settings(self, topic: Vec<&'static str>, broker: Vec<&'static str>) -> Self {
        Self { topic_settings: topic, broker_settings: broker, ..self }
    }

    /// Runs the command.
    pub fn run(self, mut root: Command) -> Result<(), Failure> {
        if self.words.is_empty() {
            return print(script(self.shell, &mut root));
        }
        root.build();
        let Some(Wanted { kind, start, suffix, connection }) = names::wanted(&root, &self.words)
        else {
            return Ok(());
        };
        let start = start.to_owned();
        let offer = move |names: Vec<String>| {
            let mut fitting = names.iter().filter(|name| name.starts_with(&start));
            fitting.try_for_each(|name| print_line(format!("{name}{suffix}")))
        };
        let owned = |names: &[&str]| Vec::from_iter(names.iter().map(ToString::to_string));
        match kind {
            Kind::TopicSetting => return offer(owned(&self.topic_settings)),
            Kind::BrokerSetting => return offer(owned(&self.broker_settings)),
            Kind::Profile => return offer(profiles::names()?),
            Kind::Topic | Kind::Group | Kind::GroupSetting => {}
        }
        // The shell waits for the names.
        let arguments = ["ringlane", "--timeout=2"].map(String::from).into_iter().chain(connection);
        let cluster = Cluster::try_parse_from(arguments).map_err(|error| error.to_string())?;
        cluster.connect.run(move |client| {
            let offer = offer.clone();
            async move { offer(of_cluster(&client, kind).await) }
        })
    }
}

async fn of_cluster(client: &Client, kind: Kind) -> Vec<String> {
    match kind {
        Kind::Topic => hint::names(client, Named::Topic).await,
        Kind::Group => hint::names(client, Named::Group).await,
        _ => {
            // Every group has the same settings, even one that does not exist.
            let settings = Admin::new(client).describe_group_configs("any").await;
            settings.unwrap_or_default().into_iter().map(|setting| setting.name).collect()
        }
    }
}

fn script(shell: Shell, root: &mut Command) -> String {
    let mut generated = Vec::new();
    clap_complete::generate(shell, root, "ringlane", &mut generated);
    let generated = String::from_utf8_lossy(&generated).into_owned();
    match shell {
        Shell::Bash => generated + BASH,
        Shell::Fish => generated + FISH,
        Shell::Zsh => {
            let (functions, _) = generated.rsplit_once(ZSH_END).expect("the script's usual end");
            // With two colons, zsh completes no option after the first of several topics.
            let functions = functions.replace("\n'*::", "\n'*:");
            functions.replacen("\n_ringlane() {", "\n_ringlane_options() {", 1) + ZSH
        }
        _ => generated,
    }
}
