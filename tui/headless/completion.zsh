#compdef dnet-tui
# Zsh completion for dnet-tui. Load it after compinit:  source <(dnet-tui completion zsh)
_dnet-tui() {
  local word about
  local -a whole begun
  print -r -- "${words[1,CURRENT-1]} $PREFIX" | ${(Q)~words[1]} completion --line 2>/dev/null |
    while IFS=$'\t' read -r word about; do
      case $word in
        :paths) compset -P '-*='; _files; return ;;
        *[=:,]) begun+=("${word//:/\\:}${about:+:$about}") ;;
        *) whole+=("${word//:/\\:}${about:+:$about}") ;;
      esac
    done
  _describe dnet-tui whole -- begun -S ''
}
if [[ $funcstack[1] == _dnet-tui ]]; then _dnet-tui; else compdef _dnet-tui dnet-tui; fi
