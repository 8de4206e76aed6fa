# Readline ends a word at `=` and `:`. This joins its parts, as in `--faults=kill`, and lets the function above complete it.
_shakedown() {
    local rest=$COMP_LINE part before words=()
    for part in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        if [[ ${#words[@]} -eq 0 || $rest == [[:blank:]]* ]]; then
            words+=("")
            rest=${rest#"${rest%%[![:blank:]]*}"}
        fi
        before=${words[${#words[@]}-1]}
        words[${#words[@]}-1]+=$part
        rest=${rest#"$part"}
    done
    # The last part is what readline replaces, unless it is a separator.
    [[ -n ${part//[:=]/} ]] || before+=$part
    local COMP_WORDS=("${words[@]}") COMP_CWORD=$((${#words[@]} - 1))
    _clap_complete_shakedown "$1" "$before$2" "$3"
    COMPREPLY=("${COMPREPLY[@]#"$before"}")
}
