//! Parsers of the settings whose value is a list.

/// Splits a list of NameServers; commas are taken for semicolons.
pub(crate) fn parse_addresses(text: &str) -> Result<Vec<String>, String> {
    let mut out = Vec::new();
    for part in text
        .split([';', ','])
        .map(str::trim)
        .filter(|part| !part.is_empty())
    {
        let (host, port) = part
            .rsplit_once(':')
            .ok_or_else(|| format!("namesrvAddr {part:?} has no port: write host:9876"))?;
        let port: u16 = port
            .parse()
            .map_err(|_| format!("namesrvAddr {part:?}: {port:?} is not a port number"))?;
        if host.is_empty() || port == 0 {
            return Err(format!("namesrvAddr {part:?}: write host:9876"));
        }
        out.push(part.to_owned());
    }
    Ok(out)
}

/// `1s 5s 10s …` in milliseconds; units s, m, h, d.
pub fn parse_levels(text: &str) -> Result<Vec<i64>, String> {
    let levels: Result<Vec<i64>, String> = text
        .split_whitespace()
        .map(|item| {
            let bad =
                || format!("messageDelayLevel: {item:?} is not a delay such as 10s, 2m, 1h or 1d");
            let (unit, digits) = match item.char_indices().last() {
                Some((at, 's')) => (1_000, &item[..at]),
                Some((at, 'm')) => (60_000, &item[..at]),
                Some((at, 'h')) => (3_600_000, &item[..at]),
                Some((at, 'd')) => (86_400_000, &item[..at]),
                _ => return Err(bad()),
            };
            let number: i64 = digits.parse().map_err(|_| bad())?;
            number
                .checked_mul(unit)
                .filter(|millis| *millis > 0)
                .ok_or_else(bad)
        })
        .collect();
    match levels {
        Ok(levels) if levels.is_empty() => {
            Err("messageDelayLevel must list at least one delay".to_owned())
        }
        other => other,
    }
}

/// `04` or `04;16`.
pub(crate) fn delete_hours(text: &str) -> Result<Vec<u8>, String> {
    text.split(';')
        .map(str::trim)
        .filter(|hour| !hour.is_empty())
        .map(|hour| match hour.parse::<u8>() {
            Ok(number) if number < 24 => Ok(number),
            _ => Err(format!("deleteWhen: {hour:?} is not an hour from 0 to 23")),
        })
        .collect()
}
