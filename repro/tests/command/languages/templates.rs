//! Which imports a template of Python gets for a command and its files.

use seedfast_languages::starts::{SourceTree, template_planner};

struct ListedSources<'a>(&'a [(&'a str, &'a str)]);

impl SourceTree for ListedSources<'_> {
    fn real_path(&mut self, path: &str) -> Option<String> {
        self.text(path).map(|_| format!("/{path}"))
    }

    fn names(&mut self, _: &str) -> Option<Vec<(String, bool)>> {
        self.0
            .iter()
            .map(|(path, _)| path.split('/').next().map(|name| (name.to_owned(), name == *path)))
            .collect()
    }

    fn text(&mut self, path: &str) -> Option<String> {
        let found = self.0.iter().find(|(own, _)| *own == path.trim_start_matches(['.', '/']));
        found.map(|(_, text)| (*text).to_owned())
    }
}

fn imports(command: &str, files: &[(&str, &str)]) -> String {
    let arguments = Vec::from_iter(command.split(' ').map(str::to_owned));
    let planner = template_planner("/usr/bin/python3").unwrap();
    let Ok(plan) = planner.plan(&mut ListedSources(files), &arguments, &[]) else { return "cold".to_owned() };
    // The hook ends with a call whose last arguments are a list in JSON.
    let (_, list) = plan.hook.strip_suffix(")\n").unwrap().rsplit_once(", *").unwrap();
    let list: serde_json::Value = serde_json::from_str(list).unwrap();
    let imports: Vec<(String, Vec<String>)> = serde_json::from_value(list[1].clone()).unwrap();
    Vec::from_iter(imports.into_iter().map(|(module, names)| [vec![module], names].concat().join(":")))
        .join(" ")
}

#[test]
fn imports_overtake_only_definitions() {
    let around = |text| imports("python p.py", &[("p.py", &format!("import a\n{text}\nimport b"))]);
    for text in [
        "'''é\nimport c\n\\''''  # (",
        "@app.get('/')\ndef f(\n):\n    import c\n\n    g()",
        "class C(D):\n    x: int = 1\n    def f(self):\n        g()",
        "log = logging.getLogger(__name__); x, y = \\\n Shop(port=1), [\n]",
        "if TYPE_CHECKING:\n    import c",
    ] {
        assert_eq!(around(text), "a b", "{text}");
    }
    for text in [
        "os.environ['A'] = '1'",
        "x = a.option = 1",
        "x = load_dotenv()",
        "x = HOOKS['env']()",
        "sys.path.insert(0, 'x')",
        "class C:\n    a.configure()",
        "try:\n    import c\nexcept ImportError:\n    pass",
        "if x:\n    import c",
        "if TYPE_CHECKING:\n    pass\nelse:\n    import c",
        "if __name__ == '__main__':\n    f()",
        "from .. import c",
    ] {
        assert_eq!(around(text), "a", "{text}");
    }
}

#[test]
fn own_modules_are_followed_in_order() {
    let files = [
        ("shop/__init__.py", "import a as x, b"),
        ("shop/main.py", "from . import db\nfrom d.e import (\n  f as g,\n  h,\n)\nrun()\nimport i"),
        ("shop/db.py", "import shop.main, c\nif __name__ == '__main__':\n    f()"),
    ];
    assert_eq!(imports("python -uB -m shop.db", &files), "runpy a b c d.e:f:h");
    assert!(imports("python -m gunicorn -b host:80 shop.main:app", &files).ends_with(" a b c d.e:f:h"));
    assert_eq!(imports("python -m uvicorn --env-file e shop.main:app", &files), "runpy uvicorn:-m");
    for command in
        ["python", "python -m", "python -I -m shop", "python absent.py", "python -m gunicorn -k gevent"]
    {
        assert_eq!(imports(command, &files), "cold", "{command}");
    }
    assert_eq!(imports("python -m a", &[("sitecustomize.py", "")]), "cold");
}
